// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostEntry, Inventory, VmEntry } from "../../cluster/inventory/inventory.ts";
import type { VmQuery } from "../../cluster/inventory/search.ts";

/** What the cluster knows of a host beside the host's own record. */
export interface MemberFacts {
  /** The URL of its API for other hosts, or empty if unknown. */
  readonly api: string;
  /** The id of its storage, if known. */
  readonly storage?: string;
  /** The version of virtxd, if the host announces it. */
  readonly version?: string;
  /** Set if Serf no longer knows the host. */
  readonly gone?: boolean;
  readonly capabilities?: readonly string[];
  /** Set if it has the cluster's authority. */
  readonly signer?: boolean;
  /** Set if it does not sign the definitions of its VMs, although the cluster is secure. */
  readonly unsigned?: boolean;
  /** Set if it runs openSUSE/virtx, which ignores some records on the shared storage. */
  readonly runs?: "prototype";
}

export type MemberOf = (host: string) => MemberFacts;

/**
 * The items of lists as JSON that still lacks its end. {@link completeVm} and {@link completeHost} add how
 * fresh the item is, which changes while the entry stays the same.
 */

/**
 * @param wanted the custom field to show; by default the first one
 * @param isFull whether all custom fields are added
 */
export function renderVm(vm: VmEntry, wanted?: VmQuery["custom"], isFull = false): string {
  const { uuid, name, host, runstate, vlanid, custom, vcpus, memory, ts, lastrunstate, cstate } = vm;
  const shown = wanted === undefined
    ? custom[0]
    : custom.find((field) => field.name === wanted.name && (wanted.value ?? field.value) === field.value);
  return open({
    uuid,
    fields: {
      name,
      host,
      runstate,
      vlanid,
      custom: shown ?? { name: "", value: "" },
      ts,
      lastrunstate,
      cstate,
      vcpus,
      memory,
      managedsave: vm.managedsave,
      customs: isFull ? custom : undefined,
    },
  });
}

export function renderHost({ uuid, def, cstate, conditions = [], resources, ts }: HostEntry): string {
  const { name, cpuarch, cpudef, osid, osv } = def;
  const { memory, hp, cpu, memorybudget } = resources;
  return open({
    uuid,
    fields: {
      name,
      cpuarch,
      cpudef,
      cstate,
      memoryavailable: memory.availablevms,
      hpavailable: hp.availablevms,
      osid,
      osv,
      ts,
      conditions,
      memorytotal: memory.total,
      memoryheadroom: memorybudget?.headroom,
      memorycapacity: memorybudget?.capacity,
      hptotal: hp.total,
      cputotal: cpu.total,
    },
  });
}

/**
 * Completes the item of a VM.
 * @param seen when its host last confirmed it, UTC milliseconds
 * @param otherHosts that have the VM as well, which is a mistake
 */
export function completeVm(item: string, seen: number | undefined, otherHosts: readonly string[]): string {
  const others = otherHosts.length === 0 ? "" : `,"otherhosts":${JSON.stringify(otherHosts)}`;
  return `${item},"seen":${seen ?? 0}${others}}}`;
}

/** Completes the item of a host. */
export function completeHost(
  item: string,
  uuid: string,
  inventory: Pick<Inventory, "seen" | "claimsOf">,
  member: MemberFacts,
): string {
  const vms = inventory.claimsOf(uuid).size;
  return `${item},"vms":${vms},"seen":${inventory.seen(uuid) ?? 0},${JSON.stringify(member).slice(1)}}`;
}

/** JSON without the closing braces of the item and of its fields. */
function open(item: { readonly uuid: string; readonly fields: object }): string {
  return JSON.stringify(item).slice(0, -2);
}
