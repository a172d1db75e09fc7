// SPDX-License-Identifier: GPL-2.0-or-later
/** Copies what a VM has beside its disks into a backup, and back. */
import { tpmOf } from "../../domain_xml/copies/left_behind.ts";
import { msg, safe } from "../../model/message.ts";
import { parseDomainXml } from "../../domain_xml/parse.ts";
import { parsePlatform } from "../../domain_xml/platform.ts";
import { variablesFile } from "../../domain_xml/copies/variables.ts";
import { type BackedUpDisk, BACKUP_TPM, BACKUP_XML } from "../../model/storage/backup.ts";
import { variablesPath } from "../../model/paths.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { BackupPlace, StoredBackup } from "../../storage/backups/backup_store.ts";
import { requireVariables } from "../../storage/firmware_variables.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { MachineState } from "../../storage/state_copies.ts";
import { TPM_PARTS } from "../../storage/state_files.ts";
import { STORED_VARIABLES, storedVmdef } from "../../storage/stored_vmdef.ts";
import type { OperationControl } from "../operations/operation_handle.ts";

type Parts = Pick<Storage, "backups" | "variables" | "tpm">;

/** @param xml the definition, without passwords */
export async function saveMachineState(
  storage: Parts,
  place: BackupPlace,
  xml: string,
  isRunning: boolean,
  control?: OperationControl,
): Promise<void> {
  const store = await storage.backups(), file = variablesFile(xml), tpm = tpmOf(place.vm, xml);
  await store.writeState(place, BACKUP_XML, new TextEncoder().encode(xml));
  // A VM that has never run has neither variables nor TPM state.
  const variables = file && await storage.variables.read(file);
  if (variables) await store.writeState(place, STORED_VARIABLES, variables);
  else if (file && (isRunning || file !== variablesPath(place.vm))) {
    control?.warn(msg`the backup has no UEFI variables: ${safe(file)} is missing or cannot be copied`);
  }
  const state = await storage.tpm.read(tpm);
  if (tpm && state) await store.saveState(place, BACKUP_TPM[tpm.version], state);
  else if (tpm ? isRunning : parsePlatform(xml).local.length > 0) {
    control?.warn(msg`the backup has no TPM state: there is none in /var/lib/libvirt/swtpm`);
  }
}

/** The UEFI variables and TPM state of a backup, as far as a VM with this definition can use them. */
export async function backedUpState(
  storage: Pick<Storage, "backups">,
  backup: StoredBackup,
  { uuid, xml }: { readonly uuid: string; readonly xml: string },
  reading?: Pick<BackedUpDisk, "salvage">,
): Promise<MachineState> {
  return await onStorage(
    msg`Cannot read the UEFI variables and TPM state of backup ${backup.name}`,
    async () => {
      const store = await storage.backups();
      const tpm = tpmOf(uuid, xml);
      // Each firmware has its own kind of variables.
      const isSameFirmware =
        !storedVmdef(backup.manifest.vmdef)?.secure_boot === !parseDomainXml(xml).def.secure_boot;
      const uefi = isSameFirmware && variablesFile(xml) === variablesPath(uuid) &&
        await store.readState(backup, STORED_VARIABLES, reading);
      if (uefi) requireVariables(uefi);
      const state = tpm && await store.readState(backup, BACKUP_TPM[tpm.version], reading);
      return { ...uefi && { uefi }, ...state && { [TPM_PARTS[tpm.version]]: state } };
    },
  );
}
