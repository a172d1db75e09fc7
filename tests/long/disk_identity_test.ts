// SPDX-License-Identifier: GPL-2.0-or-later
/** Short, scripted walks with unmanaged and kept disks. Each could end with the wrong data. */
import { type ActionName, walk } from "../lab/support/data_model/walk.ts";

const FAULTS: readonly { name: string; opening: ActionName[] }[] = [
  {
    name: "after a restore, apply attaches the former file of an unmanaged disk",
    opening: ["createWithOwnFile", "backupLasting", "restoreInPlace", "applyEarlierExport"],
  },
  {
    name: "a restored unmanaged disk is deleted with its VM",
    opening: ["createWithOwnFile", "backupLasting", "restoreInPlace", "deleteLasting"],
  },
  {
    name: "a restore of only unmanaged disks has no undo",
    opening: ["importFromVirsh", "backupLasting", "restoreInPlace", "undoRestore"],
  },
  {
    name: "a restore does not name the newer kept disk",
    opening: ["createForBlue", "deleteThenRestore", "applyEarlierExport"],
  },
  {
    name: "two kept disks of one name block every create",
    opening: [
      "createForBlue",
      "backupLasting",
      "deleteLasting",
      "restoreDeleted",
      "deleteLasting",
      "createForBlue",
    ],
  },
  {
    name: "an undelete attaches another VM's file",
    opening: ["createForBlue", "undeleteAfterPathReuse"],
  },
  {
    name: "a team gets another team's kept disk",
    opening: ["createForBlue", "deleteLasting", "createForRed"],
  },
  {
    name: "a revert makes a kept disk an orphan",
    opening: ["createForBlue", "revertPastKeptDisk"],
  },
  {
    name: "a deleted VM with two threads per core cannot be restored",
    opening: ["importFromVirsh", "deleteThenRestore", "applyEarlierExport"],
  },
];

Deno.test("a disk stays the same disk through restores, deletions and reverts", async (t) => {
  for (const { name, opening } of FAULTS) {
    await t.step(`never: ${name}`, async () => {
      await walk({ seed: 1, steps: opening.length, opening, actions: [], killRate: 0 });
    });
  }
});
