// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * A NAS as a pool, by its NFS address. The core's StorageAdd and StorageForget ask server/cluster_mounts.ts,
 * which has each host carry out the steps of server/host_mounts.ts. systemd does the mounting
 * (server/units.ts), and its unit is the only record that a mount is ours.
 */
import type { ServerFeature } from "../../daemon/feature.ts";
import { once } from "../../std/once.ts";
import { addMountOperations } from "./routes/steps.ts";
import type { HostMounts } from "./server/host_mounts.ts";

const RETRY_MS = 20_000;

export const nasFeature: ServerFeature<() => Promise<HostMounts>> = {
  open({ core, context: { log }, apiPorts, api, every }) {
    const own = once(async () => new (await import("./server/host_mounts.ts")).HostMounts(core, log));
    apiPorts.nfsMounts = once(async () =>
      new (await import("./server/cluster_mounts.ts")).ClusterMounts(await api, await own())
    );
    every(RETRY_MS, "mount the NFS pools that are missing", async () => {
      const isMissing = core.poolWatch.list().some(({ fault }) => fault?.health === "not_mounted");
      if (isMissing) await (await own()).mountMissing();
    });
    return own;
  },

  addRoutes: addMountOperations,
};
