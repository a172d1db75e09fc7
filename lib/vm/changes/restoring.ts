// SPDX-License-Identifier: GPL-2.0-or-later
/** What a creation or an update takes from a backup, beside the data of its disks. */
import { withCloudInstance } from "../../domain_xml/copies/cloud_instance.ts";
import { tpmOf } from "../../domain_xml/copies/left_behind.ts";
import { restoredXml, type RestoreTarget } from "../../domain_xml/copies/restore.ts";
import { lockedScreensWarning, withholdSecrets } from "../../domain_xml/secrets.ts";
import { type BackedUpDisk, BACKUP_TPM, BACKUP_XML, restoredFrom } from "../../model/storage/backup.ts";
import { inheritedInstance } from "../../model/definition/cloud_init_documents.ts";
import { withSavedIds } from "../../model/definition/saved_disks.ts";
import { Firmware } from "../../model/enums.ts";
import { allDisks, isWritten, type Vmdef } from "../../model/vm.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { storedVm } from "../../storage/stored_vmdef.ts";
import type { ChangePlan } from "./change_plan.ts";
import type { SharedDefinitions } from "./shared_definitions.ts";
import { restoreMachineState } from "./machine_state.ts";

interface Options {
  readonly storage: Pick<Storage, "backups" | "variables" | "tpm">;
  readonly shared: Pick<SharedDefinitions, "reach">;
}

/** The parts of the change that creates a VM from a backup. */
export interface RestorePlan extends Pick<ChangePlan, "copies" | "complete"> {
  readonly newXml: string;
  readonly warnings: readonly string[];
}

/** Plans a new VM whose first restored disk is `from`. Changes nothing. */
export async function planRestore(
  { storage, shared }: Options,
  from: BackedUpDisk,
  { uuid, def, context }: Pick<RestoreTarget, "uuid" | "def" | "context">,
): Promise<RestorePlan> {
  return await onStorage(`Cannot restore backup ${from.name}`, async () => {
    const store = await storage.backups(), backup = await store.find(from.vm, from.name);
    const bytes = await store.readState(backup, BACKUP_XML), files = new Map<string, string>();
    for (const [index, { path }] of backup.manifest.disks.entries()) {
      const disk = allDisks(def).find((one) => one.backup === `${from.vm}/${from.name}/${index}`);
      if (disk) files.set(path, disk.path);
    }
    const saved = bytes && withholdSecrets(new TextDecoder().decode(bytes));
    const stored = storedVm(backup.manifest.vmdef, "");
    const identified = stored ? withSavedIds(def, { vm: from.vm, vmdef: stored.def }, files) : def;
    const { xml, warnings } = restoredXml(saved, {
      uuid,
      def: identified,
      files,
      context,
      reach: shared.reach,
    });
    const tpm = tpmOf(uuid, xml);
    const lacksTpm = tpm && !backup.manifest.checksums?.[BACKUP_TPM[tpm.version]] &&
      !await storage.tpm.read(tpm);
    return {
      newXml: stored?.instance
        ? withCloudInstance(xml, inheritedInstance(uuid, def, stored.def, stored.instance))
        : xml,
      warnings: [
        ...warnings,
        lockedScreensWarning(uuid, xml) ?? [],
        lacksTpm ? "the backup has no TPM state, so disks that the TPM unlocked need their recovery key" : [],
      ].flat(),
      // A rollback removes copied variables, but must spare those that a deleted VM has left.
      ...def.firmware === Firmware.uefi && !await storage.variables.exist(uuid) &&
        { copies: "files" as const },
      complete: async () => {
        await storage.tpm.fetch(tpm, "arriving");
        return void await restoreMachineState(storage, backup, { uuid, xml });
      },
    };
  });
}

/**
 * After an update, returns the firmware to a backup too, unless a disk that may need the present one stays.
 */
export async function finishInPlace(
  storage: Options["storage"],
  uuid: string,
  def: Vmdef,
  xml: string,
): Promise<void> {
  const name = restoredFrom(def)?.name ?? "";
  if (!allDisks(def).filter(isWritten).every(({ backup }) => backup?.startsWith(`${uuid}/${name}/`))) return;
  await onStorage(`The disks of VM "${def.name}" are restored`, async () => {
    await restoreMachineState(storage, await (await storage.backups()).find(uuid, name), { uuid, xml });
  });
}
