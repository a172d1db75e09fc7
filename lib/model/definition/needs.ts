// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * What a VM needs of its host beside memory, networks and storage. A need is a text, `kind:value`, so that
 * hosts pass on kinds that they do not know. No host has a need of a kind that it does not know.
 */
import { GIANT_PAGE_MIB } from "../hardware.ts";
import { networkOf } from "../network.ts";
import { STARTABLE_CHAIN_MAX } from "../storage/chain_limit.ts";
import type { Vmdef } from "../vm.ts";

/** The kinds: the field that asks for each, and the need in words. */
const KINDS = {
  cpus: { field: "cpu_pin", words: (list: string) => `the CPUs ${list}` },
  feature: { field: "cpu_features", words: (name: string) => `the CPU feature ${name}` },
  pages: { field: "hugepage_size", words: (count: string) => `${count} free hugepages of 1 GiB` },
  mapping: { field: "mappings", words: (name: string) => `the mapping "${name}"` },
  secret: { field: "cloud_init_secret", words: (name: string) => `the secret "${name}"` },
  network: { field: "nets", words: (name: string) => `the network "${name}"` },
  format: { field: "disks", words: (name: string) => `a virtxd that knows its ${name}` },
  // Platform needs. Nearly every VM has some, so they travel in a list that needs no confirmation.
  accelerator: { field: "cpudef", words: (name: string) => name.toUpperCase() },
  emulator: { field: "machine", words: (path: string) => `the emulator ${path}` },
  machine: { field: "machine", words: (name: string) => `the machine type ${name}` },
  model: { field: "cpudef.model", words: (model: string) => `the CPU model ${model}` },
  address: { field: "memory", words: (bits: string) => `${bits} physical address bits` },
  aio: { field: "disks", words: (mode: string) => `the AIO mode ${mode}` },
  chain: { field: "disks", words: (images: string) => `${images} layers in one disk` },
  numa: { field: "numa.placement", words: () => "automatic NUMA placement" },
} as const;
type NeedKind = keyof typeof KINDS;

/** The most needs in a message, and the most characters in one. */
export const NEEDS_MAX = 256, NEED_MAX = 1_024;

/** openSUSE/virtx would take the top layer of a disk for the whole disk. */
export const SNAPSHOTS_NEED = "format:snapshots";

/** openSUSE/virtx would not create the files for a migration with local disks. */
export const COPIES_NEED = "format:local disks";

/** openSUSE/virtx would not take the files of their snapshots. */
export const SNAPSHOT_COPIES_NEED = "format:local snapshots";

/** openSUSE/virtx would leave those files empty, so that QEMU does not copy them whole. */
export const WHOLE_COPIES_NEED = "format:whole disk copies";

/** openSUSE/virtx would give a VM an empty TPM after a cold migration. */
export const TPM_NEED = "format:TPM state";

/** openSUSE/virtx would delete the VM on request. Only migrations ask for this, so no failover waits. */
export const PROTECTION_NEED = "format:deletion protection";

/** openSUSE/virtx would freeze a guest that has opted out. Only migrations ask for this, too. */
export const NO_FREEZE_NEED = "format:freeze setting";

/** openSUSE/virtx would start a replicated VM without asking whether its replica was promoted. */
export const REPLICATION_NEED = "format:replication";

/** openSUSE/virtx would drop the packets from a NIC's extra addresses, and give those to other VMs. */
export const EXTRA_IPS_NEED = "format:extra addresses";

/** The needs of a definition. */
export function needsIn(def: Vmdef): readonly string[] {
  return [
    ...def.cpu_pin ? [`cpus:${def.cpu_pin}`] : [],
    ...(def.cpu_features ?? []).filter((one) => one.startsWith("+")).map((one) => `feature:${one.slice(1)}`),
    ...def.hugepage_size ? [`pages:${Math.ceil(def.memory.total / GIANT_PAGE_MIB)}`] : [],
    ...(def.mappings ?? []).map((name) => `mapping:${name}`),
    ...new Set(def.nets.filter(networkOf).map((net) => `network:${networkOf(net)}`)),
    ...def.nets.some(({ extra_ips }) => extra_ips?.length) ? [EXTRA_IPS_NEED] : [],
    ...def.cloud_init_secret ? [`secret:${def.cloud_init_secret}`] : [],
  ].slice(0, NEEDS_MAX).map((need) => need.slice(0, NEED_MAX)); // other tools know no limits
}

/** The parts of a need. The kind is undefined if this version does not know it. */
export function parseNeed(need: string): { readonly kind: NeedKind | undefined; readonly value: string } {
  const [, kind = "", value = ""] = /^(\w+):(.*)$/s.exec(need) ?? [];
  return { kind: Object.hasOwn(KINDS, kind) ? kind as NeedKind : undefined, value };
}

/** For messages: `the mapping "gpu"`. */
export function needText(need: string): string {
  const { kind, value } = parseNeed(need);
  return kind === undefined ? JSON.stringify(need) : KINDS[kind].words(value);
}

/** The field of a request that asks for a need. */
export function fieldOfNeed(need: string): string {
  const { kind } = parseNeed(need);
  return kind === undefined ? "vmdef" : `vmdef.${KINDS[kind].field}`;
}

/** Whether a need names QEMU itself: its path, its accelerator or a machine type. */
export function isAboutQemu(need: string): boolean {
  return /^(accelerator|emulator|machine):/.test(need);
}

/** Whether a guest may start although its host lacks this. For a VM that is down, that is worth a try. */
export function mayStartWithout(need: string): boolean {
  const { kind, value } = parseNeed(need);
  return kind === "chain" && Number(value) <= STARTABLE_CHAIN_MAX;
}
