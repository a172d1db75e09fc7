// SPDX-License-Identifier: GPL-2.0-or-later
import { leasesIn } from "../../domain_xml/devices/leases.ts";
import { showDomain } from "../../domain_xml/show.ts";
import { diskRef, needsLease } from "../../model/storage/disk_ref.ts";
import { DiskManagement } from "../../model/enums.ts";
import { GUEST_LEASES_MAX, LEASE_FIELD } from "../../model/lease.ts";
import { isLeaseKey, leaseKey, lunLeaseKey, vmLeaseKey } from "../../model/storage/lease_key.ts";
import { allDisks } from "../../model/vm.ts";
import type { HostPaths } from "../../storage/host_paths.ts";
import type { Pools } from "../../storage/pools.ts";
import { disksOf } from "../ownership/registered_disks.ts";
import { usedDisks } from "../../domain_xml/writable_disks.ts";

/** The leases with which a guest is to start. */
export interface LeasePlan {
  /** The VM's own first, and the others sorted. So of two guests that start together, one gets all. */
  readonly keys: readonly string[];
  /** The LUNs for whose leases libvirt has no room. Only the records keep other VMs from them. */
  readonly unleased: readonly string[];
}

/** Whether other hosts may reach a disk. */
export function isSharedDisk(
  path: string,
  storage: { readonly paths: Pick<HostPaths, "worldWideName" | "isOnSharedMount"> },
): boolean {
  const { medium, inFilePool } = diskRef(path);
  return medium === "network" || inFilePool || storage.paths.isOnSharedMount(path) ||
    storage.paths.worldWideName(path) !== undefined;
}

/**
 * Chooses the leases of a VM: its own, one for each LUN that only it may write to, and one for each managed
 * disk. If there are too many, LUNs come before files, which QEMU locks. A VM whose disks no other host
 * reaches gets none, because sanlock would end it with the shared storage, which it does not need.
 */
export function planLeases(
  uuid: string,
  xml: string,
  storage: { readonly paths: Pick<HostPaths, "worldWideName" | "isOnSharedMount"> },
): LeasePlan {
  const present = leasesIn(xml);
  const written = disksOf(xml) ?? [];
  const disks = allDisks(showDomain(uuid, xml).def).filter(({ path }) => path !== "");
  const luns = new Map(written.flatMap((path) => {
    const name = storage.paths.worldWideName(path);
    return name === undefined ? [] : [[lunLeaseKey(name), path] as const];
  }));
  // The prototype also leases a managed disk that is only read.
  const managed = disks.flatMap(({ path, man }) => {
    const key = (man === DiskManagement.managed && leaseKey(path)) || "";
    return isLeaseKey(key) && (written.includes(path) || present.keys.includes(key)) ? [key] : [];
  });
  const room = GUEST_LEASES_MAX - present.foreign;
  if (
    room < 1 ||
    (disks.length > 0 && managed.length === 0 && !disks.some(({ path }) => isSharedDisk(path, storage)))
  ) {
    return { keys: [], unleased: [...luns.values()] };
  }
  const taken = [...new Set([...luns.keys(), ...managed])].slice(0, room - 1).sort();
  return {
    keys: [vmLeaseKey(uuid), ...taken],
    unleased: [...luns].flatMap(([key, path]) => taken.includes(key) ? [] : [path]),
  };
}

/** A VM's `--lease`. Undefined if it has none. Other tools may write any value, which counts as `yes`. */
export function leaseSetting(uuid: string, xml: string): "yes" | "no" | undefined {
  if (!xml.includes(LEASE_FIELD)) return undefined;
  const field = showDomain(uuid, xml).def.custom.find(({ name }) => name === LEASE_FIELD);
  return field && (field.value === "no" ? "no" : "yes");
}

/** Whether QEMU's lock on a disk in a pool would not keep a guest on another host from it. */
export function escapesLocks(path: string, paths: Pick<HostPaths, "lockFlaw">): boolean {
  return needsLease(path) || (diskRef(path).inFilePool && paths.lockFlaw(path) !== undefined);
}

/** Why the locks on a VM's files miss other hosts. Undefined unless the check of a pool has proved that. */
export async function whyLocksMiss(
  xml: string,
  pools: Pick<Pools, "missedLocks">,
): Promise<string | undefined> {
  for (const path of (disksOf(xml) ?? []).filter((path) => diskRef(path).inFilePool)) {
    const reason = await pools.missedLocks(path);
    if (reason !== undefined) return reason;
  }
  return undefined;
}

/** Why QEMU's file locks alone would not keep a VM from running twice. Undefined if they would. */
export function whyLocksFail(xml: string, paths: Pick<HostPaths, "lockFlaw">): string | undefined {
  if (/<disk [^>]*type=.(?!file)\w|<memory model=.(?:nvdimm|virtio-pmem)/.test(xml)) {
    return "it has a disk that is not an image file";
  }
  const written = usedDisks(xml).disks.filter(({ use }) => use !== "any");
  for (const { source, use } of written) {
    if (typeof source !== "string" || !diskRef(source).inFilePool) {
      return "it has a disk outside the file pools";
    }
    const flaw = use === "write" ? `"${source}" is shareable` : paths.lockFlaw(source);
    if (flaw !== undefined) return flaw;
  }
  return written.length === 0 ? "it has no writable disk for QEMU to lock" : undefined;
}
