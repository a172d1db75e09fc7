// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Single files from a snapshot, while its VM runs.
 *
 * The host that is asked reads the snapshot itself, since a download cannot be forwarded. qemu-nbd serves
 * exactly the files or the RBD snapshot that the VM's tree names (server/browsing.ts), and libguestfs reads
 * them as it does a backup.
 */
import type { ServerFeature } from "../../daemon/feature.ts";
import { once } from "../../std/once.ts";
import { addSnapshotFileOperations, type LazyBrowsing } from "./routes/files.ts";

export const snapshotFilesFeature: ServerFeature<LazyBrowsing> = {
  open: ({ core: { hostUuid, inventory, storage, vms }, context: { directories } }) =>
    once(async () =>
      new (await import("./server/browsing.ts")).SnapshotBrowsing({
        inventory,
        snapshots: await vms.disks.snapshots(),
        sessions: await storage.guestFileSessions(),
        closing: vms.primitives.work.closing,
        sockets: `${directories.run}/${hostUuid}.files`,
      })
    ),

  addRoutes: addSnapshotFileOperations,
};
