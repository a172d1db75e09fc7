// SPDX-License-Identifier: GPL-2.0-or-later
import { respondJson } from "../../../http/respond.ts";
import { msg } from "../../../model/message.ts";
import { DRY_RUN } from "../../../model/dry_run.ts";
import type { DiskUseCases } from "../../../vm/interfaces/disk_use_cases.ts";
import { int64, text } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";
import type { Tracking } from "../../pipeline/tracking.ts";

const DiskUsageSchema = z.object({
  path: text("The path of the disk"),
  id: text("As in Disk").optional(),
  label: text("As in Disk").optional(),
  size: int64("MiB that the guest sees; 0 if the disk cannot be measured"),
  physical: int64("MiB on the storage, with the files of its snapshots, and without a linked image"),
  snapshots: int64("MiB of that in the files that snapshots have added"),
}).openapi("DiskUsage");

const DiskUsageListSchema = z.object({ items: z.array(DiskUsageSchema) }).openapi("DiskUsageList");
const SparsifiedSchema = z.object({ freed: int64("MiB") }).openapi("Sparsified");

/** What the operations on disks, snapshots, backups and templates need. */
export interface DiskRouteOptions {
  readonly disks: DiskUseCases;
  readonly tracking: Tracking;
}

/** Operations on the space that the disks of a VM take. */
export function addDiskOperations(
  endpoints: Endpoints,
  o: DiskRouteOptions,
): void {
  const { disks, tracking } = o;
  const failures = ["conflict", "storage", "unavailable", "timeout"] as const;

  endpoints.add({
    id: "VmDiskList",
    access: "viewer",
    method: "get",
    path: "/vms/{uuid}/disks",
    tag: "VMs",
    summary: "Measure the disks of a VM",
    answers: { 200: { description: "Its disks, without CDs", schema: DiskUsageListSchema } },
    at: "vm",
    failures,
  }, async ({ uuid }) => {
    const measure = async () => await (await disks.space()).usage(uuid);
    return respondJson(200, { items: await endpoints.onStorage(msg`measure the disks of a VM`, measure) });
  });

  endpoints.add({
    id: "VmSparsify",
    access: "operator",
    method: "post",
    path: "/vms/{uuid}/disks/sparsify",
    tag: "VMs",
    summary: "Free the space of zeros in the thin disks of a VM",
    description:
      "The VM must be off. Its disks read the same before, during and after that. Another request for " +
      "the VM interrupts it; scheduled work waits.",
    answers: { 200: { description: "How much was freed", schema: SparsifiedSchema } },
    at: "vm",
    tracked: true,
    timeoutClass: "storage",
    failures: [...failures, "cancelled"],
    dryRun: async ({ uuid }) => (await disks.space()).sparsify(uuid, undefined, DRY_RUN),
  }, (input) =>
    tracking.answer(input, {
      run: async (uuid, control) => await (await disks.space()).sparsify(uuid, control),
      needsStorage: true,
      answer: (result) => respondJson(200, result),
    }));
}
