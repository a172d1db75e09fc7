// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Launch: from the name of a distribution to a guest that answers SSH, in one operation.
 *
 * Clients read the choices, and send an ordinary definition, so scopes and quotas apply as to any new VM.
 * server/launcher.ts checks it, gets the image (server/images.ts) and a first network, has the core's
 * workflow create and start the VM, and waits for the guest (server/await_ssh.ts).
 */
import type { FeatureHost, ServerFeature } from "../../daemon/feature.ts";
import { VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import { once } from "../../std/once.ts";
import { addLaunchOperations } from "./routes/launch.ts";

export const launchFeature: ServerFeature<{ readonly host: FeatureHost; readonly stopping: AbortSignal }> = {
  open(host) {
    const stopping = new AbortController();
    host.on("stopping", () => stopping.abort(new VirtxError("shutting_down", msg`virtxd is stopping`)));
    return { host, stopping: stopping.signal };
  },

  addRoutes(api, service) {
    const load = once(async () =>
      new (await import("./server/launcher.ts")).Launcher(api, service.host, service.stopping)
    );
    addLaunchOperations(api, load);
  },
};
