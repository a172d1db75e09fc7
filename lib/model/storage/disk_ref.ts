// SPDX-License-Identifier: GPL-2.0-or-later
import { iscsiProblem, isIscsi } from "./iscsi.ts";
import { networkVolumeProblem } from "../network_pool.ts";
import { DEVICES_ROOT, IMAGES_ROOT, isBelow } from "../paths.ts";
import { pathProblem } from "../rules.ts";
import { isVolume, volumePoolPath } from "./volume.ts";
import { type MessageLike, msg } from "../message.ts";

/** The kinds of disk that have a driver (adding-a-driver.md). */
export type DriverKind = "file" | "lun" | "iscsi" | "lvm" | "rbd";

/** What virtxd can do with a disk. Whatever a kind does not list is refused. */
type Capability =
  | "create"
  | "trash"
  | "destroy"
  | "resize"
  | "hotplug"
  | "snapshot"
  | "copy"
  | "sparsify"
  | "wipe";

/** How a kind of disk behaves. No trait has a default: a wrong guess could give a disk two writers. */
interface DiskTraits {
  /** How QEMU opens it: libvirt's disk type. */
  readonly medium: "file" | "block" | "network";
  /** Whether it is below /vms/ds. It then needs the shared storage, and may have backing files. */
  readonly inFilePool: boolean;
  /** Whether its path leads to the same disk on all hosts. */
  readonly isCommon: boolean;
  /** What tells it from other disks. Owner and lease keys follow from that. */
  readonly identity: "path" | "wwn" | "unknown";
  /** What keeps a second writer out: QEMU's image lock, or only virtxd's records and leases. */
  readonly lock: "image" | "lease" | "unknown";
  /** What a host does to reach it. Polls never log in, and only a guest's host activates. */
  readonly access: "direct" | "login" | "activation";
  readonly can: readonly Capability[];
}

/** A parsed disk path. Only other tools give a VM a `hostFile` or a `foreign` disk, see kept.ts. */
export interface DiskRef extends DiskTraits {
  readonly kind: DriverKind | "hostFile" | "foreign";
  readonly path: string;
}

const FILE = { medium: "file", inFilePool: true, identity: "path", lock: "image", access: "direct" } as const;
const LEASED = { inFilePool: false, lock: "lease" } as const;
const UNMANAGED = { inFilePool: false, isCommon: false, can: [] } as const;

const TRAITS: Readonly<Record<DiskRef["kind"], DiskTraits>> = {
  file: {
    ...FILE,
    isCommon: true,
    can: ["create", "trash", "resize", "hotplug", "snapshot", "copy", "sparsify"],
  },
  lun: { ...LEASED, medium: "block", isCommon: false, identity: "wwn", access: "direct", can: ["wipe"] },
  iscsi: { ...LEASED, medium: "network", isCommon: true, identity: "wwn", access: "login", can: [] },
  lvm: {
    ...LEASED,
    medium: "block",
    isCommon: true,
    identity: "path",
    access: "activation",
    can: ["create", "destroy", "resize", "hotplug", "copy"],
  },
  rbd: {
    ...LEASED,
    medium: "network",
    isCommon: true,
    identity: "path",
    access: "direct",
    can: ["create", "trash", "resize", "hotplug", "snapshot", "copy", "sparsify"],
  },
  hostFile: { ...FILE, ...UNMANAGED },
  foreign: { ...UNMANAGED, medium: "network", identity: "unknown", lock: "unknown", access: "direct" },
};

/** How the paths of each kind begin, as a regular expression, and what users read about them. */
const FORMS: Readonly<Record<DiskRef["kind"], { readonly start: string; readonly text: string }>> = {
  file: { start: `${IMAGES_ROOT}/`, text: `an image below ${IMAGES_ROOT} (.qcow2, .raw, .iso)` },
  lvm: { start: volumePoolPath("").replace(".", "\\."), text: `${volumePoolPath("POOL")}/VOLUME` },
  lun: { start: `${DEVICES_ROOT}/`, text: `a block device below ${DEVICES_ROOT}` },
  iscsi: { start: "iscsi://", text: "iscsi://portal[:port]/target/lun" },
  rbd: { start: "rbd://", text: "rbd://POOL/VOLUME" },
  hostFile: { start: "/", text: "another file of its host" },
  foreign: { start: "[^/]+:", text: "KIND:NAME" },
};

/** The disk paths of requests and answers, for the API's schema. */
export function diskPathSchema(): { readonly pattern: string; readonly description: string } {
  const { hostFile, foreign, ...driven } = FORMS;
  return {
    pattern: `^(${Object.values(FORMS).map(({ start }) => start).join("|")}|$)`,
    description: `One of: ${Object.values(driven).map(({ text }) => text).join("; ")}. Empty: a CD-ROM ` +
      `drive without a medium. A VM can keep what another tool gave it: ${hostFile.text}, or ${foreign.text}`,
  };
}

/** Parses any disk path of a definition, valid or not. */
export function diskRef(path: string): DiskRef {
  const kind = kindOf(path), traits = TRAITS[kind];
  return { ...traits, kind, path, isCommon: traits.isCommon || isBelow(path, `${DEVICES_ROOT}/disk/by-id`) };
}

export function supports(path: string, capability: Capability): boolean {
  return diskRef(path).can.includes(capability);
}

/** Whether only records and leases protect a disk from a second writer. */
export function needsLease(path: string): boolean {
  return diskRef(path).lock === "lease";
}

/** Whether it is only a device of a host while something there uses it. */
export function needsActivation(path: string): boolean {
  return diskRef(path).access === "activation";
}

/** The format of a disk that virtxd attaches. Only the name of a file tells it. */
export function formatAt(path: string): "qcow2" | "raw" {
  return path.endsWith(".qcow2") && !needsLease(path) ? "qcow2" : "raw";
}

/** Whether a file in a pool has a name that only other tools give a disk, such as `os.snap1`. */
export function hasForeignExtension(path: string): boolean {
  return diskRef(path).inFilePool && !/\.(qcow2|raw|iso)$/.test(path);
}

/** Whether a file in a pool may be a qcow2 image, by its name. */
export function mayBeQcow2(path: string): boolean {
  return diskRef(path).inFilePool && !/\.(raw|iso|fd)$/.test(path);
}

/** Whether it is a network pool or a volume in one. Its driver then has the parts of NativeDisks. */
export function inNetworkPool(path: string): boolean {
  const { medium, identity } = TRAITS[kindOf(path)];
  return medium === "network" && identity === "path";
}

/** Why a text cannot be the path of a disk, or undefined if it can. */
export function diskPathProblem(path: string): MessageLike | undefined {
  if (inNetworkPool(path)) return networkVolumeProblem(path);
  return kindOf(path) === "iscsi" ? iscsiProblem(path) : pathProblem(path);
}

function kindOf(path: string): DiskRef["kind"] {
  if (isBelow(path, IMAGES_ROOT)) return "file";
  if (isVolume(path)) return "lvm";
  if (isBelow(path, DEVICES_ROOT)) return "lun";
  if (isIscsi(path)) return "iscsi";
  if (path.startsWith("rbd://")) return "rbd";
  return path.startsWith("/") ? "hostFile" : "foreign";
}

/**
 * Whether it is a file outside the pools, such as in /var/lib/libvirt/images, or a volume of a libvirt pool.
 */
export function isHostFile(path: string = ""): boolean {
  return kindOf(path) === "hostFile" || /^(?!(nbd|rbd|iscsi|nvme|https?|ftps?|ssh):)[^/:]+:[^/]+$/.test(path);
}

/** Why such a file cannot be copied or resized, and the way out. Undefined for other disks. */
export function hostFileProblem(path: string): MessageLike | undefined {
  if (!isHostFile(path)) return undefined;
  const directory = path.slice(0, Math.max(0, path.lastIndexOf("/"))) || "DIRECTORY";
  return msg`is in no pool; adopt it in place ([virtx storage adopt ${directory}], then
    [virtx vm import VM]), or move it first: [virtx vm move-disk VM ${path} /vms]`;
}
