// SPDX-License-Identifier: GPL-2.0-or-later
/** What a VM takes over from the one that it replaces. */
import { type Fields, requireNone } from "../../../../cli/apply/kind.ts";
import { allDisks, isProvisioned, outlivesVm, ownsStorage, type Vmdef } from "../../../../model/vm.ts";
import type { Creations } from "./creations.ts";

const CONNECTION = ["managed", "bridge", "network"] as const;

export function nicRecordOf(successor: string): string {
  return `nics/${successor}`;
}

/** The client tells a create nothing of the deletion before it, and the run may end between them. */
export function leaveNics(successor: string, { nets = [] }: Fields, creations: Creations): void {
  const nics = [nets].flat().map((net): Fields => Object(net));
  if (nics.length > 0) creations.record(nicRecordOf(successor), { nics });
}

/**
 * Gives each NIC the MAC address of the predecessor's on the same network: of the one with its name, or else
 * in their order. Managed networks and DHCP servers then give it the same IP addresses.
 */
export function withLeftNics(fields: Fields, creations: Creations): Fields {
  const { nics } = creations.interrupted(nicRecordOf(String(fields.name))) ?? {};
  if (nics === undefined || !Array.isArray(fields.nets)) return fields;
  const wanted: readonly Fields[] = fields.nets;
  const left = new Set(nics.filter(({ mac }) => wanted.every((net) => net.mac !== mac)));
  const nets = wanted.map((net) => {
    if (net.mac !== undefined) return net;
    const alike = [...left].filter((nic) => CONNECTION.every((key) => nic[key] === net[key]));
    const own = alike.find(({ name }) => name === net.name) ??
      alike.find(({ name }) => wanted.every((other) => other.name !== name));
    if (own === undefined) return net;
    left.delete(own);
    return { ...net, mac: own.mac };
  });
  return { ...fields, nets };
}

/** Refuses a successor that asks to keep a disk, but would get an empty one. @throws VirtxError invalid */
export function requireDataKept(old: Vmdef | undefined, next: Vmdef | undefined): void {
  if (old === undefined || next === undefined) return;
  const issues = allDisks(next).flatMap((disk, index) => {
    const inItsPlace = allDisks(old)[index];
    const before = allDisks(old).find(({ label }) => label === disk.label) ??
      (inItsPlace && !inItsPlace.label && ownsStorage(inItsPlace) ? inItsPlace : undefined);
    if (!outlivesVm(disk) || before === undefined) return [];
    if (outlivesVm(before) && (before.path === disk.path || !isProvisioned(disk))) return [];
    const remedy = outlivesVm(before) ? "the VM's new name" : "keep = true";
    return [{
      field: "disks",
      message: `"${disk.label}" would be empty. First apply ${remedy} without a replacement`,
    }];
  });
  requireNone(issues);
}
