// SPDX-License-Identifier: GPL-2.0-or-later
/** Reads a Proxmox VM from its files: a vzdump archive, a restored backup, or a configuration and volumes. */
import type { Buffer } from "node:buffer";
import { basename, dirname } from "node:path/posix";
import { orRefusal, VirtxError } from "../../model/error.ts";
import { IMAGES_ROOT } from "../../model/paths.ts";
import { isUsersUpload, type OvaChoice, sourceIn } from "../../model/storage/ova.ts";
import { refuse } from "../../storage/formats/slice.ts";
import { permanentTpmState } from "../../storage/formats/swtpm_volume.ts";
import type { ImportSource } from "../../storage/images/import_source.ts";
import { enforcesSecureBoot } from "../../storage/uefi/foreign_variables.ts";
import { type FlashVariable, readFlash } from "../../storage/uefi/variable_store.ts";
import type { ForeignDisk } from "./foreign_vm.ts";
import { type ProxmoxVm, readProxmox } from "./proxmox.ts";
import type { SourceBackup } from "./source_facts.ts";
import { keyOfDevice } from "./proxmox_drives.ts";

/** What Proxmox calls the configuration in a backup, and the firewall rules in its two kinds of backups. */
export const BACKUP_CONFIG = "qemu-server.conf";
export const BACKUP_FIREWALL = "fw.conf";
const FIREWALL_FILES = [BACKUP_FIREWALL, "qemu-server.fw"];
/** How the comments begin in which a backup lists its disks. */
const BACKUP_MAP = "#qmdump#map:";

type Datastores = OvaChoice["datastores"];

/** @throws VirtxError invalid */
export async function readProxmoxSource(
  source: ImportSource,
  text: string,
  choice: OvaChoice,
): Promise<ProxmoxVm> {
  const { devices, files, backup } = await contentsOf(source, text);
  const hasFirewallRules = devices && FIREWALL_FILES.some((name) => files.includes(name));
  const configured = readProxmox(text, devices, { hasFirewallRules });
  const variables = await orRefusal(readVariables(source, configured, choice.datastores));
  const hasSecureBoot = variables && !(variables instanceof VirtxError)
    ? enforcesSecureBoot(variables)
    : undefined;
  const vm = readProxmox(text, devices, { hasFirewallRules, hasSecureBoot });
  // swtpm would parse a stranger's file on the host.
  const needsTrust = vm.tpmVolume !== undefined && isUsersUpload(source.path);
  const isTrusted = !needsTrust || choice.trust === true && choice.isAdmin === true;
  // An archive has the TPM after the disks, so only the import finds out whether it can be read.
  const tpm = source.format === "vma"
    ? undefined
    : await orRefusal(readTpmState(source, vm, choice.datastores));
  const volumes = [vm.variablesVolume, vm.tpmVolume];
  const datastores = Object.entries(choice.datastores ?? {})
    .filter(([name]) => volumes.some((volume) => volume?.datastore === name));
  // The guest may have run since its backup, which a domain controller must learn. Proxmox does the same.
  const isBackup = source.format === "vma" || text.includes(BACKUP_MAP);
  return {
    ...vm,
    def: { ...vm.def, ...isBackup && vm.def.genid && { genid: "auto" } },
    facts: { ...vm.facts, ...backup && { backup } },
    hasVariables: vm.hasVariables || vm.variablesVolume !== undefined && !(variables instanceof VirtxError),
    hasTpmState: vm.tpmVolume !== undefined && isTrusted && !(tpm instanceof VirtxError),
    restoresDomain: needsTrust && isTrusted,
    ...volumes.some(Boolean) && { stateDatastores: Object.fromEntries(datastores) },
    notes: [
      ...variables instanceof VirtxError ? [`efidisk0 cannot be read: ${variables.message}`] : [],
      ...tpm instanceof VirtxError ? [`tpmstate0 cannot be read: ${tpm.message}`] : [],
      ...isTrusted ? [] : ["an upload's TPM state is only imported by an admin, with --trust"],
    ],
  };
}

/** Undefined if it has none, or if they come late in an archive. @throws VirtxError invalid */
export async function readVariables(
  source: ImportSource,
  { variablesVolume }: ProxmoxVm,
  datastores: Datastores,
): Promise<readonly FlashVariable[] | undefined> {
  const volume = await readVolume(source, variablesVolume, datastores);
  return volume && (readFlash(volume) ?? refuse("it has no UEFI variables, or is cut off"));
}

/** As {@link readVariables}. */
export async function readTpmState(
  source: ImportSource,
  { tpmVolume }: ProxmoxVm,
  datastores: Datastores,
): Promise<Uint8Array<ArrayBuffer> | undefined> {
  const volume = await readVolume(source, tpmVolume, datastores);
  return volume && (permanentTpmState(volume) ?? refuse("it has no state of swtpm, or is cut off"));
}

/**
 * The path of a volume: in the directory that the user has named for its storage, or else a copy beside the
 * configuration.
 * @throws VirtxError invalid
 */
export async function locateVolume(
  source: ImportSource,
  { datastore, file = "" }: ForeignDisk,
  datastores: Datastores = {},
): Promise<string> {
  const beside = `${dirname(source.path)}/${basename(file)}`;
  if (datastore === undefined) return beside; // a restored backup
  if (Object.hasOwn(datastores, datastore)) {
    const path = `${datastores[datastore]}/${file}`;
    const inBtrfs = path.replace(/\.raw$/, "/disk.raw");
    return inBtrfs !== path && !await source.hasDisk(path) && await source.hasDisk(inBtrfs) ? inBtrfs : path;
  }
  if (!file.startsWith("template/") && await source.isBeside(basename(file))) return beside;
  refuse(
    file.includes("/")
      ? `disk "${file}" is in storage "${datastore}"; mount it below ${IMAGES_ROOT}, and pass --datastore ` +
        `${datastore}=DIRECTORY`
      : `storage "${datastore}" has no files. Import a backup of the VM, or plan from ssh://NODE, or copy the ` +
        `volume to "${file}" beside the configuration`,
  );
}

async function readVolume(
  source: ImportSource,
  volume: ForeignDisk | undefined,
  datastores: Datastores,
): Promise<Buffer | undefined> {
  if (volume?.file === undefined) return undefined;
  const file = source.format === "vma" ? volume.file : await locateVolume(source, volume, datastores);
  return await source.smallVolume(sourceIn("", file).slice(1));
}

/** `devices` is undefined unless it is a backup. */
async function contentsOf(
  source: ImportSource,
  text: string,
): Promise<{ devices?: readonly string[]; files: readonly string[]; backup?: SourceBackup | undefined }> {
  if (source.format === "vma") {
    const { devices, configs, takenAt } = await source.vma();
    const backup = backupOf(/vzdump-qemu-(\d+)-/.exec(basename(source.path))?.[1], text, takenAt);
    return { devices: devices.map(({ name }) => name), files: [...configs.keys()], backup };
  }
  if (basename(source.path) !== BACKUP_CONFIG) return { files: [] };
  const files = await source.namesBeside();
  const devices = files.filter((name) => keyOfDevice(name) !== undefined);
  if (devices.length === 0 && files.some((name) => /^(vm|base)-\d+-/.test(name))) return { files };
  if (devices.length === 0 && !text.includes(BACKUP_MAP)) return { files };
  // Proxmox Backup Server calls a backup vm/100/2027-01-02T03:04:05Z.
  const [, vmid, time = ""] = /\/(\d+)\/(\d{4}-\d\d-\d\dT[\d:]{8}Z)\/[^/]+$/.exec(source.path) ?? [];
  return { devices, files, backup: backupOf(vmid, text, Date.parse(time)) };
}

/** A configuration only has its VMID in the names of its volumes. */
function backupOf(vmid: string | undefined, text: string, takenAt: number): SourceBackup | undefined {
  const vm = vmid ?? /[:/](?:vm|base)-(\d+)-[^/,\n]*(?:,|$)/m.exec(text)?.[1];
  return vm !== undefined && takenAt > 0 ? { vm, takenAt } : undefined;
}
