// SPDX-License-Identifier: GPL-2.0-or-later
/** What a creation or an update takes from a backup, beside the data of its disks. */
import { withCloudInstance } from "../../domain_xml/copies/cloud_instance.ts";
import { tpmOf } from "../../domain_xml/copies/left_behind.ts";
import { restoredXml, type RestoreTarget } from "../../domain_xml/copies/restore.ts";
import { lockedScreensWarning, withholdSecrets } from "../../domain_xml/secrets.ts";
import {
  type BackedUpDisk,
  BACKUP_TPM,
  BACKUP_XML,
  backupIdOf,
  restoredFrom,
} from "../../model/storage/backup.ts";
import { inheritedInstance } from "../../model/definition/cloud_init_documents.ts";
import { withSavedIds } from "../../model/definition/saved_disks.ts";
import { Firmware } from "../../model/enums.ts";
import { allDisks, isWritten, type Vmdef } from "../../model/vm.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { MachineState } from "../../storage/state_copies.ts";
import { storedVm } from "../../storage/stored_vmdef.ts";
import type { ChangePlan } from "./change_plan.ts";
import type { SharedDefinitions } from "./shared_definitions.ts";
import { Generations, latestDeletion } from "./generations.ts";
import { backedUpState } from "./machine_state.ts";
import type { Predecessor } from "../associations/succession.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { VirtxError } from "../../model/error.ts";
import { type MessageLike, msg, safe } from "../../model/message.ts";

interface Options {
  readonly storage: Pick<Storage, "backups" | "states" | "tpm" | "trash" | "variables">;
  readonly shared: Pick<SharedDefinitions, "reach">;
}

/** The parts of the change that creates a VM from a backup. */
export interface RestorePlan extends Pick<ChangePlan, "copies" | "complete"> {
  readonly newXml: string;
  readonly warnings: readonly string[];
  readonly predecessor?: Predecessor | undefined;
}

/**
 * Plans a new VM whose first restored disk is `from`. Changes nothing.
 * @param warn gets the warnings that arise while the plan is carried out
 */
export async function planRestore(
  { storage, shared }: Options,
  from: BackedUpDisk,
  { uuid, def, context }: Pick<RestoreTarget, "uuid" | "def" | "context">,
  warn?: (message: MessageLike) => void,
): Promise<RestorePlan> {
  return await onStorage(msg`Cannot restore backup ${from.name}`, async () => {
    const store = await storage.backups(), backup = await store.find(from.vm, from.name);
    const bytes = await store.readState(backup, BACKUP_XML, from), files = new Map<string, string>();
    for (const [index, { path }] of backup.manifest.disks.entries()) {
      const disk = allDisks(def).find((one) => one.backup === backupIdOf({ ...from, disk: index }));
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
    const entries = uuid === from.vm ? await storage.trash.list(({ vm }) => vm === uuid) : [];
    const deletedXml = latestDeletion(entries, uuid)?.info?.xml;
    const tpm = tpmOf(uuid, xml);
    const lacksTpm = tpm && !await store.readState(backup, BACKUP_TPM[tpm.version], from) &&
      !await storage.tpm.read(tpm);
    return {
      newXml: stored?.instance
        ? withCloudInstance(xml, inheritedInstance(uuid, def, stored.def, stored.instance))
        : xml,
      predecessor: stored &&
        { uuid: from.vm, def: stored.def, recorded: backup.manifest.associations, deletedXml },
      warnings: [
        ...warnings,
        lockedScreensWarning(uuid, xml) ?? [],
        lacksTpm ? "the backup has no TPM state, so disks that the TPM unlocked need their recovery key" : [],
      ].flat(),
      // A rollback removes copied variables, but must spare those that a deleted VM has left.
      ...def.firmware === Firmware.uefi && !await storage.variables.exist(uuid) &&
        { copies: "files" as const },
      complete: async () => {
        const state = await backedUpState(storage, backup, { uuid, xml }, from);
        if (uuid !== from.vm) return void await storage.states.install(uuid, state, { keepsOld: true });
        const generations = new Generations(storage);
        const isRetired = await storage.tpm.isRetired(uuid);
        await storage.tpm.fetch(tpm, "arriving");
        const warning = await generations.takeOver({ vm: uuid, name: def.name }, state, { isRetired });
        if (warning) warn?.(warning);
      },
    };
  });
}

/** The saved definition may be from a newer libvirt. @throws VirtxError conflict */
export async function fittedToLibvirt(
  hypervisor: Pick<Hypervisor, "schema">,
  plan: RestorePlan,
  { name }: Vmdef,
): Promise<RestorePlan> {
  const { xml, refusal, warning } = await hypervisor.schema.fit(plan.newXml);
  if (refusal) {
    throw new VirtxError("conflict", msg`Cannot restore VM "${name}" on this host: ${safe(refusal)}`);
  }
  return { ...plan, newXml: xml, warnings: warning ? [...plan.warnings, warning] : plan.warnings };
}

/**
 * The state that a restore in place gives a VM. It is empty if a disk stays, which may need the present one.
 */
export async function stateInPlace(
  storage: Pick<Storage, "backups">,
  uuid: string,
  def: Vmdef,
  xml: string,
): Promise<MachineState> {
  const from = restoredFrom(def);
  const name = from?.name ?? "";
  const isWhole = allDisks(def).filter(isWritten).every(({ backup }) =>
    backup?.startsWith(`${uuid}/${name}/`)
  );
  if (!isWhole) return {};
  return await onStorage(
    msg`Cannot restore VM "${def.name}"`,
    async () =>
      await backedUpState(storage, await (await storage.backups()).find(uuid, name), { uuid, xml }, from),
  );
}
