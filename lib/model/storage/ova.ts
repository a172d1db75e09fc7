// SPDX-License-Identifier: GPL-2.0-or-later
import { DiskDevice } from "../enums.ts";
import type { MessageFields } from "../message.ts";
import type { HaVmState } from "../cluster/ha.ts";
import { IMAGES_ROOT, isBelow, isOwn, OWN_DIRECTORY } from "../paths.ts";
import { pathProblem } from "../rules.ts";
import type { Disk, Net, Vmdef } from "../vm.ts";
import type { ImportAllowance } from "../import_allowances.ts";

/** The VM that an OVA describes. Its disks have their files in the archive as their `source`. */
export interface OvaProposal {
  readonly vmdef: Vmdef;
  /** What the archive has and the definition lacks. */
  readonly warnings: readonly string[];
  readonly warnings_fields?: readonly MessageFields[] | undefined;
  /** The file that was read: for a folder, its descriptor. */
  readonly path?: string | undefined;
  readonly nics?: readonly ImportedNic[] | undefined;
  /** Its CDs, to append to the disks. */
  readonly cds?: readonly Disk[] | undefined;
  /** Its SMBIOS UUID. libvirt shows a guest the UUID of its VM, so the VM has to get this one. */
  readonly uuid?: string | undefined;
  /** Its OVF properties, if any. */
  readonly environment?: OvfEnvironment | undefined;
  /** See VmCreateOptions. */
  readonly restore_domain?: boolean | undefined;
  /** For VmCreateOptions. Only those that have its UEFI variables or TPM state. */
  readonly datastores?: Readonly<Record<string, string>> | undefined;
  /** The signs that its hypervisor still runs it, if any. */
  readonly locks?: readonly string[] | undefined;
  /** What else prevents its import, unless the request allows it. */
  readonly obstacles?: readonly SourceObstacle[] | undefined;
  /** Whether a guest can run on one of its disks while that is copied. */
  readonly live?: boolean | undefined;
}

/** A fact about the original that speaks against its import. `ignore_locks` overrides the kind `locked`. */
export interface SourceObstacle {
  readonly kind: ImportAllowance | "locked";
  readonly message: string;
}

export interface OvaExport {
  readonly path: string;
  /** Includes the TPM state, unencrypted. */
  readonly tpm_state?: boolean | undefined;
  readonly ha?: HaVmState["policy"] | undefined;
}

/** What an appliance reads to configure itself (DMTF DSP0243 §11). */
export interface OvfEnvironment {
  /** That of its VirtualSystem. */
  readonly id: string;
  /** Whether it declares that it reads them from a CD. */
  readonly iso: boolean;
  readonly properties: readonly OvfProperty[];
}

export interface OvfProperty {
  /** With its class and instance. */
  readonly key: string;
  readonly value: string;
  readonly label: string;
  readonly type: string;
  /** Such as `MinLen(8)`. */
  readonly qualifiers: string;
  readonly configurable: boolean;
  readonly password: boolean;
}

/** Records which attempt of an import plan has created a VM. */
export const IMPORT_FIELD = "virtx.import";

/** Stands for the CD with the OVF environment in a disk's `source`. No archive has it. */
export const ENVIRONMENT_CD = ".ovf-env";
/** The UEFI variables in our exports. */
export const EXPORTED_VARIABLES = "virtxd.nvram";

/** Whether a CD is named like an OVF environment, which may hold passwords. */
export function isEnvironmentFile(path: string): boolean {
  return /\/ovf-env\d+\.iso$/.test(path);
}

/** Whether a path is that of a CD which came with an import, and so belongs to its VM. */
export function isImportedFile(path: string): boolean {
  return /\/(cd|ovf-env)\d+\.iso$/.test(path);
}

/** A NIC and the name of its former network. The user connects it: a file must not choose its networks. */
export type ImportedNic = Omit<Net, "name" | "nettype"> & { readonly network: string };

/** Selects one of the VMs and deployment sizes of an OVF descriptor. */
export interface OvaChoice {
  readonly vm?: string | undefined;
  readonly size?: string | undefined;
  /** Takes all settings of an export of virtxd, also those that give access to something. */
  readonly trust?: boolean | undefined;
  /** Only then does `trust` cover its domain XML and TPM state. */
  readonly isAdmin?: boolean | undefined;
  /** Whether the token has a scope, and so cannot give a VM the reserved fields. */
  readonly isScoped?: boolean | undefined;
  /** The directories below /vms/ds of VMware's datastores or Proxmox's storages, by name. */
  readonly datastores?: Readonly<Record<string, string>> | undefined;
}

/** The warning of a proposal about a NIC. Clients omit it if they connect the NIC. */
export function nicWarning({ network, mac }: ImportedNic): string {
  return `its NIC ${mac && `${mac} `}on "${network}" is left out; --net connects it`;
}

export type ImportFormat = "ova" | "ovf" | "vmx" | "vma" | "conf";

/** The kind of import source that a file name stands for. */
export function importFormat(path: string): ImportFormat | undefined {
  if (/\.vmtx$/i.test(path)) return "vmx"; // a template of vSphere
  const [, archive, text] = /\.(?:(ova|vma)(?:\.(?:gz|xz|zst|bz2|lzo))?|(ovf|vmx|conf))$/i.exec(path) ?? [];
  return (archive ?? text)?.toLowerCase() as ImportFormat | undefined;
}

export function isFromProxmox(path: string): boolean {
  return ["conf", "vma"].includes(importFormat(path) ?? "");
}

/** Each upload is a folder in this one, and expires this long after its last write. */
export const UPLOADS_ROOT = `${IMAGES_ROOT}/${OWN_DIRECTORY}/uploads`, UPLOAD_DAYS = 3;

/** How the folders begin into which import plans download. */
export const DOWNLOAD_PREFIX = `${UPLOADS_ROOT}/import.`;

/** Whether any operator could have put a file there. */
export function isUsersUpload(path: string): boolean {
  return isBelow(path, UPLOADS_ROOT) && !path.startsWith(DOWNLOAD_PREFIX);
}

/** The suffix of an uploaded file until all of it has arrived. */
export const PARTIAL = ".part";

/** Whether imports may read this path. */
export function isTransferPath(path: string): boolean {
  return pathProblem(path) === undefined && isBelow(path, IMAGES_ROOT) &&
    (!isOwn(path) || (isBelow(path, UPLOADS_ROOT) && !path.endsWith(PARTIAL)));
}

/** A source as its user knows it: without the folder of an upload. */
export function sourceName(path: string): string {
  return isBelow(path, UPLOADS_ROOT) ? path.slice(UPLOADS_ROOT.length + 1).split("/")[1] ?? "upload" : path;
}

/** The `source` of a disk that is imported: `/vms/ds/x.ova/disk1.vmdk`. */
export function sourceIn(ova: string, name: string): string {
  return `${ova}/${name.replace(/^\.\//, "").replaceAll("/", "%2F")}`;
}

/** The path that such a name stands for, if its file has been looked up in a datastore. */
export function locatedPath(name: string): string | undefined {
  const path = name.replaceAll("%2F", "/");
  return path.startsWith("/") ? path : undefined;
}

/** Splits such a source. Undefined for other sources. */
export function inOva(source: string): { readonly ova: string; readonly name: string } | undefined {
  const [, ova = "", name = ""] = /^(.*)\/([^/]+)$/.exec(source) ?? [], format = importFormat(ova);
  // It may be a disk of a VM named "x.vmx".
  const isOurs = format !== "ova" && /\.(qcow2|raw)$/.test(name) && !locatedPath(name);
  return format && (!isOurs || isBelow(ova, UPLOADS_ROOT)) ? { ova, name } : undefined;
}

/** Whether it is a CD whose file an import creates. Like any CD, it is not managed afterwards. */
export function isImportedCd({ device, source = "", image, backup, linked }: Disk): boolean {
  return device === DiskDevice.cdrom && inOva(source) !== undefined && !(image ?? backup ?? linked);
}
