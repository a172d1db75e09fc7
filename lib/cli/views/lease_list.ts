// SPDX-License-Identifier: GPL-2.0-or-later
import { type VmItem, vmNames } from "../../client/vms.ts";
import type { Lease, LeaseHost } from "../../model/api.gen.ts";
import type { View } from "../output/printer.ts";

/** The states of leases, by those of their holders. */
const STATES: ReadonlyMap<string, string> = new Map([
  ["live", "held"],
  ["dead", "expired"],
  ["left", "expired"],
]);

/** Leases as `lease list` prints them. */
export function leaseListView(
  o: { readonly vms: readonly VmItem[]; readonly hostName: (uuid: string) => string },
): View<Lease> {
  const vmName = vmNames(o);
  const holderOf = ({ holder }: Lease) => holder && holderName(holder, o.hostName);
  return {
    name: ({ key }) => key,
    columns: [
      { heading: "VM", text: ({ vm }) => vm ? vmName(vm) : "-", minWidth: 8 },
      { heading: "FOR", text: guarded },
      {
        heading: "STATE",
        text: (lease) => lease.flaw || stateOf(lease),
        style: (lease) => ["held", "free"].includes(stateOf(lease)) ? undefined : "red",
        minWidth: 7,
        wraps: true,
      },
      { heading: "HOLDER", text: (lease) => holderOf(lease) ?? "-", minWidth: 6 },
      { heading: "KEY", text: ({ key }) => key },
      { heading: "HOST ID", text: ({ holder }) => String(holder?.id ?? "-"), right: true, wide: true },
      {
        heading: "GENERATION",
        text: ({ holder }) => String(holder?.generation ?? "-"),
        right: true,
        wide: true,
      },
    ],
    record: (lease) => ({
      key: lease.key,
      for: guarded(lease),
      vm: lease.vm ? vmName(lease.vm) : null,
      vmuuid: lease.vm || null,
      state: stateOf(lease),
      holder: holderOf(lease) ?? null,
      holderuuid: lease.holder?.uuid || null,
      hostid: lease.holder?.id ?? null,
      generation: lease.holder?.generation ?? null,
      flaw: lease.flaw || null,
    }),
  };
}

/** Sorts leases by the names of their VMs. The lease of a VM itself comes before those of its disks. */
export function leasesByVm(items: readonly Lease[], o: { readonly vms: readonly VmItem[] }): Lease[] {
  const vmName = vmNames(o);
  const rank = ({ vm = "", key }: Lease) => `${vmName(vm)}\0${vm}\0${key === vm ? "" : key}`;
  return items.toSorted((a, b) => rank(a) < rank(b) ? -1 : 1);
}

/** The name of a holder, or its id in the lockspace if no host has that. */
export function holderName({ uuid, id }: LeaseHost, hostName: (uuid: string) => string): string {
  return uuid ? hostName(uuid) : String(id);
}

/**
 * What keeps a VM from running twice, as a word.
 * @param keys those of all leases, or undefined if they are not known
 */
export function guardWord(vm: string, keys: ReadonlySet<string> | undefined): string {
  return keys === undefined ? "-" : keys.has(vm) ? "lease" : "records";
}

function guarded({ key, vm }: Lease): string {
  return key === vm ? "vm" : "disk";
}

function stateOf({ holder, flaw }: Lease): string {
  if (flaw) return "damaged";
  return holder === undefined ? "free" : STATES.get(holder.state) ?? holder.state;
}
