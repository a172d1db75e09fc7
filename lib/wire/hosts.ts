// SPDX-License-Identifier: GPL-2.0-or-later
import { HostState } from "../model/enums.ts";
import type * as model from "../model/cluster/host.ts";
import { INT32_MAX, TOLD_TEXT_MAX } from "../model/limits.ts";
import { enumeration, int16, int32, int64, text, timestamp, Uuid } from "./fields.ts";
import * as z from "./zod.ts";

/** Hosts as JSON, between hosts and for clients (protocol.md §1, "Shapes", and accounting.md). */

export const HostStateSchema = enumeration("HostState", "State of a host in the cluster", HostState);

/** A text of another host, whose length is limited. */
function limitedText(description: string) {
  return text(description).refine(({ length }) => length <= TOLD_TEXT_MAX, "is too long");
}

export const CpuarchSchema = z.object({
  arch: limitedText("x86_64 or aarch64"),
  vendor: limitedText("Vendor of the CPU"),
}).openapi("Cpuarch");

export const HostCpudefSchema = z.object({
  model: limitedText("CPU model, as libvirt names it"),
  nodes: int16("NUMA nodes"),
  sockets: int16("Sockets in each node"),
  cores: int16("Cores in each socket"),
  threads: int16("Threads of each core"),
}).openapi("HostCpudef");

const Hostdef = z.object({
  name: limitedText("Host name"),
  cpuarch: CpuarchSchema,
  cpudef: HostCpudefSchema,
  tscfreq: int64("Frequency of the time stamp counter, Hz; 0: unknown"),
  sysinfo: z.object({ version: limitedText("Firmware version"), date: limitedText("Its date, mm/dd/yyyy") }),
  osid: limitedText("ID of os-release(5)"),
  osv: limitedText("VERSION_ID of os-release(5)"),
}).openapi("Hostdef") satisfies z.ZodType<model.Hostdef>;

/** A resource figure. It can be negative, since more may be promised than there is. */
export function figure(description: string) {
  return int32(description, INT32_MAX, -INT32_MAX - 1);
}

const Hostresource = z.object({
  total: figure("All of it"),
  used: figure("In use"),
  free: figure("total − used"),
  usedos: figure("In use by the host itself"),
  reservedvms: figure("Promised to VMs"),
  usedvms: figure("In use by VMs"),
  availablevms: figure("total − reservedvms − usedos"),
}).openapi("Hostresource");

export const MemoryBudgetSchema = z.object({
  capacity: figure("The memory without hugepages, times the overcommit ratio"),
  reserve: figure("Kept free for the host, beyond what it uses"),
  headroom: figure("Left for more guests. Placement, migration and failover decide by this"),
  dormant: figure("Of VMs that are off and do not start by themselves, and so take no headroom"),
  available: figure("Free, or in caches that shrink on demand"),
}).openapi("MemoryBudget", { description: "The memory for guests, MiB" });

/** The record of a host about itself. */
export const HostSchema = z.object({
  uuid: Uuid,
  def: Hostdef,
  cstate: HostStateSchema,
  lockid: int16("Sanlock id, 1–2000; 0: none"),
  resources: z.object({
    memory: Hostresource.openapi({ description: "Memory without hugepages, MiB" }),
    hp: Hostresource.openapi({ description: "Hugepages, MiB" }),
    cpu: Hostresource.openapi({ description: "CPU, MHz" }),
    memorybudget: MemoryBudgetSchema.optional(),
  }),
  ts: timestamp("When this was measured"),
}) satisfies z.ZodType<model.Host>;
