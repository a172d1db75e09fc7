// SPDX-License-Identifier: GPL-2.0-or-later
/** The IDs and labels of disks and NICs. domain_xml/identities.ts records them. */
import type { DiskManagement } from "../enums.ts";
import type { Disk, Vmdef } from "../vm.ts";

export type Identity = Pick<Disk, "id" | "label" | "origin" | "keep" | "skip_backup">;

/** A disk that a change attaches or copies, within its host. See vm/changes/disk_identities.ts. */
export interface RecordedDisk extends Disk {
  /** What the host's records say about it, and a request cannot. */
  readonly recorded?: { readonly id?: string; readonly man?: DiskManagement } | undefined;
}

export const DEVICE_ID = /^[0-9a-z]{1,32}$/;

/** Without dots, colons and slashes, so that it never looks like a path or a MAC address. */
export const LABEL = /^[A-Za-z][\w-]{0,31}$/;
export const LABEL_RULE = "must be a letter followed by at most 31 of A-Z a-z 0-9 _ -";

/** The first letter of an ID says where it came from. No hex digit, or it might pass for a MAC address. */
const ADDED = "n";
const FOUND = "p";

/** The fields that only hosts write. */
export const RECORDED_FIELDS: readonly string[] = ["id", "origin"];

/** The ID of a device that virtxd adds to a VM. `parts` must never repeat within that VM. */
export function addedId(...parts: readonly string[]): string {
  return ADDED + digest(...parts);
}

/** The ID of a device whose past is not known. Each host derives the same one, without writing anything. */
export function foundId(...parts: readonly string[]): string {
  return FOUND + digest(...parts);
}

/** The ID of an unrecorded disk. `epoch` is that of the VM's record, or empty if it has none. */
export function foundDiskId(vm: string, epoch: string, path: string, man: DiskManagement): string {
  return foundId(vm, epoch, path, String(man));
}

/** Whether a disk is known to be none of those that its VM had before it. */
export function wasAdded({ id }: Identity): boolean {
  return id?.startsWith(ADDED) ?? false;
}

/** The name of a disk's file without its extension and what a restore has added. A move keeps it too. */
export function stemOf(path: string): string {
  return path.replace(/.*\//, "").replace(/(\.restored-[0-9a-f]{4})?\.[^.]+$/, "");
}

/** A definition without the IDs and origins of its devices. */
export function withoutIds<Def extends Vmdef>(def: Def): Def {
  return without(def, RECORDED_FIELDS);
}

/** A definition as openSUSE/virtx knows it: without IDs and labels. */
export function withoutIdentities<Def extends Vmdef>(def: Def): Def {
  return without(def, [...RECORDED_FIELDS, "label"]);
}

/** The body of a request without IDs, for openSUSE/virtx. It may be any JSON. */
export function requestWithoutIds(body: unknown): unknown {
  const { vmdef } = Object(body);
  return isObject(vmdef) ? { ...Object(body), vmdef: without(vmdef, RECORDED_FIELDS) } : body;
}

function without<Def extends object>(def: Def, fields: readonly string[]): Def {
  const plain = (device: unknown): unknown =>
    Array.isArray(device)
      ? device.map(plain)
      : isObject(device)
      ? Object.fromEntries(Object.entries(device).filter(([field]) => !fields.includes(field)))
      : device;
  const entries = Object.entries(def).map(([key, value]) =>
    ["osdisk", "disks", "nets"].includes(key) ? [key, plain(value)] : [key, value]
  );
  return Object.fromEntries(entries);
}

function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null;
}

/** 44 bits of cyrb53, because browsers have no synchronous SHA. Stored IDs depend on it: never change it. */
export function digest(...parts: readonly string[]): string {
  const text = parts.join("\n");
  let low = 0xdeadbeef;
  let high = 0x41c6ce57;
  for (let at = 0; at < text.length; at++) {
    low = Math.imul(low ^ text.charCodeAt(at), 2654435761);
    high = Math.imul(high ^ text.charCodeAt(at), 1597334677);
  }
  const mixed = (one: number, other: number): number =>
    Math.imul(one ^ (one >>> 16), 2246822507) ^ Math.imul(other ^ (other >>> 13), 3266489909);
  low = mixed(low, high);
  high = mixed(high, low);
  return (2 ** 32 * (high & 0xfff) + (low >>> 0)).toString(16).padStart(11, "0");
}
