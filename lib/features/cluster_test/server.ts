// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Cluster test: proves a site on its own hardware, with throwaway VMs.
 *
 * One host runs the test as an operation (server/service.ts), and sends ordinary API requests in the user's
 * name, so it tests what users get. A built-in guest (model/guest.ts) writes and reads its disk around each
 * step (server/vm_checks.ts). Whatever a test creates records its ID, and is removed by that
 * (server/fixtures.ts): at the end, or by a periodic job if virtxd or a host has died meanwhile.
 */
import type { ServerFeature } from "../../daemon/feature.ts";
import { VirtxError } from "../../model/error.ts";
import { once } from "../../std/once.ts";
import { addTestOperations } from "./routes/tests.ts";
import type { ClusterTests } from "./server/service.ts";
import { UnfinishedTests } from "./server/unfinished.ts";

const SWEEP_MS = 30_000;

export const clusterTestFeature: ServerFeature<{ readonly load: () => Promise<ClusterTests> }> = {
  open(host) {
    const stopping = new AbortController();
    const unfinished = new UnfinishedTests(
      host.context.directories.stateFile(host.core.hostUuid, "tests.json"),
    );
    const load = once(async () => {
      const { ClusterTests } = await import("./server/service.ts");
      return new ClusterTests({ host, routes: await host.api, unfinished, stopping: stopping.signal });
    });
    host.on("stopping", () => stopping.abort(new VirtxError("shutting_down", "virtxd is stopping")));
    const { every } = host;
    every(SWEEP_MS, "clean up after a cluster test", async () => {
      if ((await unfinished.all()).length > 0) await (await load()).sweep();
    });
    return { load };
  },

  addRoutes: (api, service) => addTestOperations(api, () => service.load()),
};
