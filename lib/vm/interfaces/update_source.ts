// SPDX-License-Identifier: GPL-2.0-or-later
import type { StoredUserData } from "../../domain_xml/user_data.ts";
import type { Vmdef } from "../../model/vm.ts";
import type { Change } from "../../registry/change.ts";
import type { MachineState } from "../../storage/state_copies.ts";

/** Supplies what a restore, an undo or a revert changes in addition to the request of its update. */
export interface UpdateSource {
  /** Set if the VM returns to a definition that it had before. Rules for new settings do not apply then. */
  readonly goesBack?: "revert" | "undo";
  /** Whether the VM loses disks because others take their places. A lost pool must not prevent that. */
  readonly replacesDisks?: boolean;
  /** The disks that are still in the trash during a dry run, and will be in their places for the real one. */
  readonly returningDisks?: readonly string[];
  /** The returning disks that other tools have named or overlaid, with their backing files. */
  readonly foreignDisks?: readonly string[];
  /** Takes the place of the VM's present user-data. */
  readonly userData?: StoredUserData | undefined;
  /** Called under the VM's lock, before its definition is read. Not in a dry run. */
  prepare?(): Promise<void>;
  /** Completes the new definition. */
  edit?(xml: string): string;
  /** The UEFI variables and TPM state that a VM without a guest gets with this definition. */
  machineState?(
    uuid: string,
    def: Vmdef,
    xml: string,
  ): Promise<{ readonly by: NonNullable<Change["replacedBy"]>; readonly state: MachineState }>;
}
