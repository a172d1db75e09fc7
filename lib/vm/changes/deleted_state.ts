// SPDX-License-Identifier: GPL-2.0-or-later
import { hasLocalTpm, TPM_LEFT_BEHIND, tpmOf } from "../../domain_xml/copies/left_behind.ts";
import { variablesFile } from "../../domain_xml/copies/variables.ts";
import { ignoring } from "../../model/error.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { MachineState } from "../../storage/state_copies.ts";
import { statePartAt, TPM_PARTS } from "../../storage/state_files.ts";
import type { TrashEntry } from "../../storage/trash_entries.ts";
import type { TrashInfo } from "../../storage/trash_info.ts";
import { latestDeletion } from "./generations.ts";
import { hasLocalVariables } from "./variables.ts";

const CONSEQUENCE = "disks that the TPM unlocked need their recovery key";

/** The UEFI variables and TPM state of a deleted VM, with warnings of what it lacks. */
export interface DeletedState {
  readonly state: MachineState;
  readonly warnings: readonly string[];
}

/**
 * Reads the state of a deleted VM from its entry.
 * @param entries the whole trash
 * @param isRenewed whether the VM comes back under a new UUID
 */
export async function deletedState(
  { states, tpm }: Pick<Storage, "states" | "tpm">,
  { id, info, stateFiles = new Map() }: TrashEntry & { readonly info: TrashInfo },
  { entries, host, isRenewed }: {
    readonly entries: readonly TrashEntry[];
    readonly host: string;
    readonly isRenewed: boolean;
  },
): Promise<DeletedState> {
  const { vm, xml = "" } = info;
  let state: MachineState = {};
  for (const [path, file] of stateFiles) {
    state = { ...state, ...await states.load(vm, path, file).catch(ignoring("conflict")) };
  }
  const warnings: string[] = [];
  if (variablesFile(xml) !== undefined && state.uefi === undefined) {
    const areHere = info.host === host && hasLocalVariables(xml) && !isRenewed;
    const instead = areHere ? "those that this host has kept, if any" : "new ones";
    warnings.push(`the trash does not have its UEFI variables: the firmware starts with ${instead}`);
  }
  const device = tpmOf(vm, xml);
  const part = device && TPM_PARTS[device.version];
  if (!hasLocalTpm(xml) || part && state[part]) return { state, warnings };
  // An earlier version has left the state under the UUID, where only the latest generation's can be.
  if (info.files.some(({ path }) => part && statePartAt(path) === part)) {
    warnings.push(
      `its TPM state in the trash is lost, damaged, or encrypted with another key; ${CONSEQUENCE}`,
    );
  } else if (isRenewed || latestDeletion(entries, vm)?.id !== id) {
    warnings.push(
      `the trash does not have its TPM state, which a later VM of its UUID has replaced; ${CONSEQUENCE}`,
    );
  } else if (info.host !== host && !await tpm.isMirroredBy(info.host, device)) warnings.push(TPM_LEFT_BEHIND);
  else if (device && !await tpm.read(device)) {
    warnings.push(`the trash does not have its TPM state: if it has ever run, ${CONSEQUENCE}`);
  }
  return { state, warnings };
}
