// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import type { HostUsage } from "../../host/usage.ts";
import { respondJson } from "../../http/respond.ts";
import type { VmFacts, VmMetrics } from "../../model/api.gen.ts";
import { unknownVm } from "../../model/error_texts.ts";
import { byFigure, type Samples, type UsageFigure } from "../../model/usage.ts";
import { int64, timestamp, Uuid } from "../../wire/fields.ts";
import * as z from "../../wire/zod.ts";
import type { Endpoints } from "../pipeline/endpoints.ts";
import {
  GUEST_COLUMN_FIELDS,
  GUEST_USAGE_FIELDS,
  GuestFileSystemSchema,
  UpSince,
  VmMetricsSchema,
} from "../schema/guest_usage.ts";

/** What this host has measured. */
export type UsageUseCases = Pick<HostUsage, "figures" | "samples"> & {
  readonly facts: () => readonly VmFacts[];
  readonly metrics: (vm: string) => Promise<VmMetrics>;
};

const HISTORY_MAX = 60;

export const USAGE_MEANINGS: Readonly<Record<UsageFigure, string>> = {
  cpu: "Percent of one CPU: 200 means two whole ones",
  memory: "MiB. Of a VM, what its QEMU has in the host's memory; of a host, all that is used, with caches",
  read: "KiB/s from disks. Of a host, the sum of its guests, as for the next three",
  written: "KiB/s to disks",
  received: "KiB/s from the network",
  sent: "KiB/s to the network",
};

const FIGURES = byFigure((figure) => int64(USAGE_MEANINGS[figure]));

const SamplesSchema = z.object({
  ts: z.array(timestamp("The time of a sample; the oldest comes first")),
  ...byFigure((figure) => z.array(z.number().nullable()).describe(USAGE_MEANINGS[figure])),
  ...GUEST_COLUMN_FIELDS,
}).openapi("Samples") satisfies z.ZodType<Samples>;

const FiguresSchema = z.object({
  ts: timestamp("When they were measured"),
  host: z.object(FIGURES).openapi("Usage"),
  items: z.array(
    z.object({
      uuid: Uuid,
      ...FIGURES,
      ...GUEST_USAGE_FIELDS,
      cpuhistory: z.array(z.number()).optional().describe("Its latest samples of cpu, the oldest first"),
    }).openapi("VmUsage"),
  ).describe("The VMs that had a guest then"),
  vms: z.array(
    z.object({
      uuid: Uuid,
      disksize: int64("The size of all its disks in MiB; 0 if unknown"),
      started: timestamp("When its guest was started on this host, or migrated to it").optional(),
      upsince: UpSince,
      fullest: GuestFileSystemSchema.optional(),
    }).openapi("VmFacts"),
  ).optional().describe("All VMs of the host, also those that are off"),
}).openapi("HostFigures");

const FiguresQuery = z.strictObject({
  history: z.string().refine(
    (text) => /^\d{1,2}$/.test(text) && Number(text) <= HISTORY_MAX,
    `must be a whole number up to ${HISTORY_MAX}`,
  ).optional().openapi({ description: `How many samples each cpuhistory has at most, up to ${HISTORY_MAX}` }),
});

const HOUR =
  "A column for each metric, all as long as `ts`. Samples are at least 15 s apart, and null marks a gap. " +
  "They are only in the memory of the host's virtxd";

/** The operations on what VMs and hosts use. None of them waits for a guest. */
export function addUsageOperations(
  endpoints: Endpoints,
  { usage, inventory }: { readonly usage: UsageUseCases; readonly inventory: Pick<Inventory, "vm"> },
): void {
  const read = {
    access: "viewer",
    method: "get",
    failures: ["unavailable", "unreachable", "timeout"],
  } as const;
  const hour = { 200: { description: "The last hour", schema: SamplesSchema } };

  endpoints.add({
    ...read,
    id: "VmMetrics",
    path: "/vms/{uuid}/metrics",
    tag: "VMs",
    summary: "Get the uptime, memory usage, disk load and file systems of a VM",
    description:
      "From the host's latest sample; the guest agent is asked once a minute. What is unknown is " +
      "missing. The guest itself reports its memory and file systems, so do not trust them.",
    answers: { 200: { description: "The metrics", schema: VmMetricsSchema } },
    at: "vm",
  }, async ({ uuid }) => {
    if (inventory.vm(uuid) === undefined) throw unknownVm(uuid, "get the metrics of");
    return respondJson(200, await usage.metrics(uuid));
  });

  endpoints.add({
    ...read,
    id: "VmSamples",
    path: "/vms/{uuid}/samples",
    tag: "VMs",
    summary: "Get the last hour of metrics of a VM",
    description: `${HOUR}, so they are reset when that restarts or the VM moves.`,
    answers: hour,
    at: "vm",
  }, ({ uuid }) => {
    if (inventory.vm(uuid) === undefined) throw unknownVm(uuid, "get the metrics of");
    return respondJson(200, usage.samples(uuid));
  });

  endpoints.add({
    ...read,
    id: "HostSamples",
    path: "/hosts/{uuid}/samples",
    tag: "Hosts",
    summary: "Get the last hour of metrics of a host",
    description: `${HOUR}, so they are reset when that restarts.`,
    answers: hour,
    at: ({ uuid }) => uuid,
  }, () => respondJson(200, usage.samples()));

  endpoints.add({
    ...read,
    id: "HostFigures",
    path: "/hosts/{uuid}/figures",
    tag: "Hosts",
    summary: "Get what a host and all its guests use now",
    description: "They are of its latest sample. By default it takes one every 15 s.",
    query: FiguresQuery,
    answers: { 200: { description: "The metrics", schema: FiguresSchema } },
    at: ({ uuid }) => uuid,
  }, ({ query }) => respondJson(200, { ...usage.figures(Number(query.history ?? 0)), vms: usage.facts() }));
}
