// SPDX-License-Identifier: GPL-2.0-or-later
import type { RouteContext } from "../../../api/route_context.ts";
import { respondJson } from "../../../http/respond.ts";
import { int32, int64, text, timestamp, Uuid } from "../../../wire/fields.ts";
import { MessageFieldsSchema } from "../../../wire/message_fields.ts";
import * as z from "../../../wire/zod.ts";
import { BOTTLENECK_KINDS } from "../server/findings.ts";
import type { Bottlenecks } from "../server/service.ts";

const CPU_WAIT = "The percentage of the time in which its worst vCPU was ready, but had no host CPU";

const GuestLimitsSchema = z.object({
  vcpus: int32("Its online vCPUs. Each can use 100 of Samples.cpu"),
  cpu: int64("Its CPU limit, in percent of one CPU").optional(),
  pinned: text("The host CPUs to which it is pinned").optional(),
  memory: int64("MiB that the guest has"),
  disks: z.array(
    z.object({
      path: text("As in the definition"),
      target: text("Its name in libvirt, such as vda"),
      iops: int64("Requests per second").optional(),
      readiops: int64("Read requests per second").optional(),
      writeiops: int64("Write requests per second").optional(),
      throughput: int64("KiB/s").optional(),
      read: int64("KiB/s from the disk").optional(),
      written: int64("KiB/s to the disk").optional(),
    }).openapi("DiskLimits"),
  ),
  nets: z.array(
    z.object({
      mac: text("Its MAC address"),
      device: text("Its device on the host"),
      received: int64("KiB/s to the guest").optional(),
      sent: int64("KiB/s from the guest").optional(),
    }).openapi("NicLimits"),
  ),
}).openapi("GuestLimits", { description: "What is in force, in the units of Samples. Missing: unlimited" });

const VmBottlenecksSchema = z.object({
  summary: text("The answer in whole sentences"),
  seconds: int32("The interval that was measured; 0 if there is none yet"),
  items: z.array(
    z.object({
      kind: z.enum(BOTTLENECK_KINDS).openapi({ description: "What holds it back" }),
      message: text("A sentence without its full stop"),
      message_fields: MessageFieldsSchema,
      path: text("The disk that it is about").optional(),
      mac: text("The NIC that it is about").optional(),
    }).openapi("Bottleneck"),
  ).describe("Its own limits first, then its host and storage, then its size"),
  cpuwait: int32(CPU_WAIT).optional(),
  hostcpu: int32("How busy its host is, in percent of all CPUs").optional(),
  limits: GuestLimitsSchema.optional(),
  neighbours: z.array(
    z.object({
      uuid: Uuid,
      name: text("Its name"),
      resource: z.enum(["cpu", "disk"]).openapi({ description: "What the two VMs share" }),
      value: int64("Percent of one CPU, or IOPS in the pools that both use"),
    }).openapi("BusyNeighbour"),
  ).describe(
    "The five busiest other guests of its host for each resource. A private scope only gets its own",
  ),
  samples: z.object({
    ts: z.array(timestamp("The time of a sample; the oldest comes first")),
    cpuwait: z.array(int32(CPU_WAIT)),
  }).openapi("CpuWaitSamples", { description: "The last hour, since the guest last started or resumed" }),
}).openapi("VmBottlenecks");

export function addBottleneckOperations(api: RouteContext, service: Bottlenecks): void {
  api.endpoints.add({
    id: "VmBottlenecks",
    access: "viewer",
    method: "get",
    path: "/vms/{uuid}/bottlenecks",
    tag: "VMs",
    summary: "Get why a VM is slow",
    description: "From the host's latest samples: CPU wait, limits that are reached, slow storage, and " +
      "memory pressure in the host or the guest. The guest itself reports its memory.",
    answers: { 200: { description: "What was measured", schema: VmBottlenecksSchema } },
    at: ({ uuid }) => api.inventory.vm(uuid)?.host,
    failures: ["not_found", "unimplemented", "unavailable", "unreachable", "timeout"],
  }, async ({ uuid }) => respondJson(200, await service.diagnose(uuid, performance.now())));
}
