// SPDX-License-Identifier: GPL-2.0-or-later
/** What a VM takes over from the one that it replaces. */
import { type Fields, requireNone } from "../../../../cli/apply/kind.ts";
import { asOfToday } from "../../../../cli/apply/prerequisites.ts";
import { hostForNewVm } from "../../../../cli/changes/host_choice.ts";
import { allDisks, isProvisioned, outlivesVm, ownsStorage, type Vmdef } from "../../../../model/vm.ts";
import type { Plan } from "./resource_type.ts";
import type { Session } from "./session.ts";

const CONNECTION = ["managed", "bridge", "network"] as const;

export function nicRecordOf(successor: string, { run }: Session): string {
  return `nics/${run.destination}/${successor}`;
}

/** The client tells a create nothing of the deletion before it, and the run may end between them. */
export function leaveNics(successor: string, { nets = [] }: Fields, session: Session): void {
  const nics = [nets].flat().map((net): Fields => Object(net));
  if (nics.length > 0) session.creations.record(nicRecordOf(successor, session), { nics });
}

/**
 * Gives each NIC the MAC address of the predecessor's on the same network: of the one with its name, or else
 * in their order. Managed networks and DHCP servers then give it the same IP addresses.
 */
export function withLeftNics(fields: Fields, session: Session): Fields {
  const { nics } = session.creations.interrupted(nicRecordOf(String(fields.name), session)) ?? {};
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

/** What the host's dry run of a successor cannot judge. @throws VirtxError */
export async function checkHandover(old: Vmdef, { step: { vm, fields }, site }: Plan): Promise<void> {
  if (vm?.def === undefined) return;
  requireDataKept(old, vm.def);
  // The host would find a full network full. apply counts the addresses that become free.
  for (const [index, { name, ip }] of vm.def.nets.entries()) {
    if (!ip && old.nets.some((net) => net.name === name)) vm.inherited.add(`nets[${index}]`);
  }
  // With kept disks it is checked on the old host, but its placement rules may leave it none.
  if (fields.host === undefined && allDisks(old).some(outlivesVm)) {
    await hostForNewVm(site.cluster, asOfToday(site, vm.def), site.replaced?.vm?.uuid);
  }
}

/** Refuses a successor that asks to keep a disk, but would get an empty one. */
function requireDataKept(old: Vmdef, next: Vmdef): void {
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
