// SPDX-License-Identifier: GPL-2.0-or-later
import type { CreatedDisk } from "../storage/drivers/driver.ts";
import type { FileMark } from "../storage/drivers/file_mark.ts";

/**
 * An unfinished change of a VM, as the journal stores it. It contains everything that is needed to complete
 * or undo the change after a crash.
 */
export interface Change {
  /** The UUID of the change. */
  readonly id: string;
  readonly op: "create" | "update" | "delete";
  /** The VM's UUID. */
  readonly vm: string;
  /** After a crash, a `prepared` change is undone and a `committed` one is completed. */
  readonly phase: "prepared" | "committed";
  /** UTC milliseconds. */
  readonly startedAt: number;
  /** The domain definition before and after the change, without passwords. Undefined if there is none. */
  readonly oldXml: string | undefined;
  readonly newXml: string | undefined;
  /**
   * Set if the definitions have passwords, which this host stores in {@link SecretDefinitions}.
   */
  readonly secret?: true | undefined;
  /** The disks that the change creates. They are recorded before they are created. */
  readonly created: readonly CreatedDisk[];
  /** The paths of disks to delete after the commit. */
  readonly removed: readonly string[];
  /** Set if a deletion keeps UEFI variables and the TPM's state, as it does with the disks. */
  readonly keepsFirmware?: true | undefined;
  /** Set if apply deletes the VM, and so may bring it back from the trash. */
  readonly pruned?: true | undefined;
  /**
   * The identity of each file in `removed` at the time of the decision, by path. Paths without an entry were
   * not files. The field is only written if there are disks to delete. The previous version does not know it:
   * it reports such a record as broken and sets it aside, instead of deleting by path alone. So these disks
   * remain after a downgrade. They also remain if the field is missing, in a record of that version.
   */
  readonly marks?: Readonly<Record<string, FileMark>> | undefined;
  /**
   * Set if the VM's disks and state are replaced as a unit, which its entry of the trash can undo. Copies of
   * the replaced state are named after the change.
   */
  readonly replacedBy?: "restore" | "undo" | "firmware" | undefined;
  /** Set if its entry of the trash does not expire. */
  readonly untilEmptied?: true | undefined;
  /** Set if the disks are to be deleted immediately. */
  readonly now?: true | undefined;
  /**
   * Set if created disks are copies of others: by qemu-img, or as the `mirror` of a running guest's disk.
   * A copy that a guest may have used has the only current data, so it is never undone.
   */
  readonly copies?: "files" | "mirror" | undefined;
}
