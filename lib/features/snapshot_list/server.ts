// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The snapshots of all VMs in one list.
 *
 * The host that is asked collects each host's share (routes/snapshots.ts). A share comes from the definitions
 * in that host's memory, so only the sizes need the storage, and the list never waits long for those
 * (server/host_snapshots.ts).
 */
import type { ServerFeature } from "../../daemon/feature.ts";
import { addSnapshotListOperations } from "./routes/snapshots.ts";
import { HostSnapshots } from "./server/host_snapshots.ts";

export const snapshotListFeature: ServerFeature<HostSnapshots> = {
  open({ core: { monitor, storage }, context: { log }, resources }) {
    const physicalMiB = (file: string): Promise<number> => storage.layers.physicalMiB(file);
    return resources.use(new HostSnapshots({ monitor, physicalMiB, log }));
  },

  addRoutes: addSnapshotListOperations,
};
