// SPDX-License-Identifier: GPL-2.0-or-later
/** Short, scripted walks with unmanaged and kept disks. Each could end with the wrong data. */
import { type ActionName, walk } from "../lab/support/data_model/walk.ts";
import { sampleOf } from "../support/walk_length.ts";

/**
 * Each walk needs a lab, so it tries all faults that one VM can meet in turn.
 * tests/unit/vm/changes/disk_identities_test.ts has them without a lab.
 */
const WALKS: readonly { faults: string[]; opening: ActionName[] }[] = [
  {
    faults: [
      "after a restore, apply attaches the former file of an unmanaged disk",
      "a restored unmanaged disk is deleted with its VM",
    ],
    opening: ["createWithOwnFile", "backupLasting", "restoreInPlace", "applyEarlierExport", "deleteLasting"],
  },
  {
    faults: [
      "a restore of only unmanaged disks has no undo",
      "a deleted VM with two threads per core cannot be restored",
    ],
    opening: [
      "importFromVirsh",
      "backupLasting",
      "restoreInPlace",
      "undoRestore",
      "deleteThenRestore",
      "applyEarlierExport",
    ],
  },
  {
    faults: ["a restore does not name the newer kept disk"],
    opening: ["createForBlue", "deleteThenRestore", "applyEarlierExport"],
  },
  {
    faults: ["two kept disks of one name block every create"],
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
    faults: [
      "a revert makes a kept disk an orphan",
      "an undelete attaches another VM's file",
      "a team gets another team's kept disk",
    ],
    opening: [
      "createForBlue",
      "revertPastKeptDisk",
      "undeleteAfterPathReuse",
      "deleteLasting",
      "createForRed",
    ],
  },
];

Deno.test("a disk stays the same disk through restores, deletions and reverts", async (t) => {
  for (const { faults, opening } of sampleOf(WALKS, 1)) {
    await t.step(`never: ${faults.join("; ")}`, async () => {
      await walk({ seed: 1, steps: opening.length, opening, actions: [], killRate: 0 });
    });
  }
});
