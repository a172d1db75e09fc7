// SPDX-License-Identifier: GPL-2.0-or-later
import { respondEmpty, respondJson } from "../../../http/respond.ts";
import { msg } from "../../../model/message.ts";
import { DRY_RUN } from "../../../model/dry_run.ts";
import { EXTRA_DISKS_MAX } from "../../../model/limits.ts";
import { LABEL, LABEL_RULE } from "../../../model/placement_rules.ts";
import { textProblem } from "../../../model/rules.ts";
import {
  CONSISTENCIES,
  labelsOf,
  SNAPSHOT_DESCRIPTION_MAX,
  type SnapshotOptions,
} from "../../../model/storage/snapshot.ts";
import type { Vmdef } from "../../../model/vm.ts";
import type { SnapshotUseCases } from "../../../vm/interfaces/disk_use_cases.ts";
import type { OperationControl } from "../../../vm/operations/operation_handle.ts";
import { flag, int64, text, timestamp } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";
import { hasGrant, hasQuota } from "../../pipeline/exchange.ts";
import { editGuard, IF_MATCH, readIfMatch } from "../../pipeline/if_match.ts";
import { ETAG, tagged } from "../../pipeline/object_change.ts";
import { VmdefSchema } from "../../schema/vms.ts";
import { StartAfterwards, WorkflowPlanSchema } from "../../schema/workflows.ts";
import type { DiskRouteOptions } from "./disks.ts";
import type { TrackedRequest } from "../../pipeline/tracking.ts";
import type { VmUseCases } from "../../../vm/interfaces/use_cases.ts";
import type { Inventory } from "../../../cluster/inventory/inventory.ts";

export const ConsistencySchema = z.enum(CONSISTENCIES).openapi("Consistency", {
  description:
    "What the disks are like. off: the VM was off. memory: they belong to the memory state. frozen: the " +
    "guest's agent had flushed its file systems. crash: as after a power cut",
});

export const ExcludeSchema = z.array(text("The path of a disk")).max(EXTRA_DISKS_MAX + 1).default([])
  .openapi({ description: "The disks that are left out" });

const SNAPSHOTS = { name: "snapshots", called: "the VM's snapshots" };

export const SnapshotName = text("The name of the snapshot").regex(LABEL, LABEL_RULE);
const Named = z.strictObject({ name: SnapshotName });

const RevertOptionsSchema = Named.extend({
  stop: flag("Stop a running guest by force first").optional(),
  start: StartAfterwards,
  memory: flag("false: boot the guest even if the snapshot has its memory").optional(),
  definition: flag("Also revert the definition and the TPM state. The name and custom fields stay")
    .optional(),
  id: text("Set between hosts: the snapshot that a scoped token was checked for").optional(),
}).openapi("SnapshotName");

const SnapshotListSchema = z.object({
  items: z.array(
    z.object({
      name: text("Its name"),
      description: text("A free-text description"),
      taken: timestamp("When it was taken"),
      parent: text("The snapshot from which the VM had come, or empty"),
      current: flag("Whether the VM's present state comes from it"),
      consistency: ConsistencySchema,
      definition: flag("Whether it has the definition and the TPM state").optional(),
      job: text("The snapshot job that took it").optional(),
      disks: z.array(text("The path of a disk in it")),
      physical: int64("MiB on the storage: what the guest had written since its parent, and its memory"),
    }).openapi("Snapshot"),
  ),
  unfinished: flag("Whether files of deleted snapshots are still to be merged or removed"),
  libvirt: z.array(text("The name of a snapshot of libvirt's own, which only virsh manages")).optional(),
  held: int64("MiB in the files of all snapshots, with what deleted ones have left to them").optional(),
  written: int64("MiB in the files that the guest writes to, which the next snapshot would hold").optional(),
}).openapi("SnapshotList");

const Description = text("A free-text description").refine(
  (note) => textProblem(note, SNAPSHOT_DESCRIPTION_MAX) === undefined,
  `must be one line of at most ${SNAPSHOT_DESCRIPTION_MAX} characters`,
);

const SnapshotLabelsSchema = z.strictObject({
  name: SnapshotName.optional(),
  description: Description.optional(),
})
  .openapi("SnapshotLabels");

const SnapshotOptionsSchema = z.strictObject({
  name: SnapshotName,
  description: Description.default(""),
  memory: flag("Also save the guest's memory. The guest is paused while that is written").default(false),
  exclude: ExcludeSchema,
}).openapi("SnapshotOptions") satisfies z.ZodType<SnapshotOptions>;

/** Operations on the snapshots of a VM. */
export function addSnapshotOperations(
  endpoints: Endpoints,
  o: DiskRouteOptions & { readonly vms: VmUseCases; readonly inventory: Pick<Inventory, "vm"> },
): void {
  const { disks, tracking, vms, inventory } = o;
  const { workflows } = vms;
  const failures = [
    "conflict",
    "refused",
    "storage",
    "unavailable",
    "timeout",
    "cancelled",
    "duplicate",
  ] as const;
  const common = { tag: "Snapshots", at: "vm", failures } as const;
  const changing = { ...common, access: "operator", tracked: true, timeoutClass: "storage" } as const;
  const guarded = { ...changing, headers: IF_MATCH, failures: [...failures, "stale"] } as const;
  const change = (
    input: TrackedRequest,
    run: (snapshots: SnapshotUseCases, uuid: string, control: OperationControl) => Promise<void>,
  ) =>
    tracking.answer(input, {
      run: async (uuid, control) => await run(await disks.snapshots(), uuid, control),
      needsStorage: true,
      answer: () => respondEmpty(204),
    });

  endpoints.add(
    {
      ...common,
      id: "SnapshotList",
      access: "viewer",
      method: "get",
      path: "/vms/{uuid}/snapshots",
      summary: "List the snapshots of a VM",
      answers: { 200: { description: "The oldest first", schema: SnapshotListSchema, headers: ETAG } },
    },
    async ({ uuid }) => {
      const list = await endpoints.onStorage(
        msg`list snapshots`,
        async () => (await disks.snapshots()).list(uuid),
      );
      return tagged(list.items.map(labelsOf), list);
    },
  );

  endpoints.add({
    ...common,
    id: "SnapshotDefinition",
    access: "viewer",
    method: "get",
    path: "/vms/{uuid}/snapshots/definition",
    summary: "Get the definition of a VM at a snapshot",
    description: "It has only the disks that are in the snapshot, with their sizes of that time and their " +
      "present paths. VmCreate with clone_of and snapshot takes these as sources.",
    query: Named,
    answers: { 200: { description: "With the VM's present name and custom fields", schema: VmdefSchema } },
    failures: [...failures, "not_found"],
  }, async ({ uuid, query }) => {
    const read = async (): Promise<Vmdef> => await (await disks.snapshots()).definitionAt(uuid, query.name);
    return respondJson(200, await endpoints.onStorage(msg`read a snapshot`, read));
  });

  endpoints.add({
    ...changing,
    id: "SnapshotCreate",
    method: "post",
    path: "/vms/{uuid}/snapshots",
    summary: "Take a snapshot of a VM",
    description:
      "It has the disks, the definition, the UEFI variables and the TPM state. If the guest has an agent, " +
      "its file systems are frozen for that instant.",
    body: { schema: SnapshotOptionsSchema, example: { name: "before-upgrade" } },
    answers: { 204: { description: "It is taken" } },
    snapshot: ({ body }) => body,
    dryRun: async ({ uuid, body }) => (await disks.snapshots()).check.take(uuid, body),
  }, (input) => change(input, (snapshots, uuid, control) => snapshots.take(uuid, input.body, control)));

  endpoints.add(
    {
      ...changing,
      id: "SnapshotRevert",
      method: "post",
      path: "/vms/{uuid}/snapshots/revert",
      summary: "Revert a VM to a snapshot",
      description:
        "Without stop, the VM must be off. What it has written since its last snapshot is lost. All " +
        "snapshots stay. A start resumes from the snapshot's memory, if it has any, with " +
        "the hardware of that time. All of this is checked before the guest is stopped.",
      body: { schema: RevertOptionsSchema, example: { name: "before-upgrade", stop: true, start: true } },
      answers: {
        200: {
          description: "With dry_run, and stop, start or definition: the steps",
          schema: WorkflowPlanSchema,
        },
        204: { description: "Its disks are those of the snapshot" },
      },
      starts: ({ body }) => body.start === true,
      async performs({ uuid, body }) {
        if (!body.definition) return undefined;
        const { id, vmdef } = await endpoints.onStorage(
          msg`read a snapshot`,
          async () =>
            (await disks.snapshots()).definitionAfter(uuid, inventory.vm(uuid)?.host ?? "", body.name),
        );
        return { update: { ...body, vmdef, deletestorage: true }, pinned: { id } };
      },
      async dryRun({ uuid, body, exchange }) {
        const options = { ...body, hasQuota: hasQuota(exchange), hasGrant: hasGrant(exchange) };
        const plan = await workflows.plan(
          uuid,
          await (await disks.snapshots()).reverting(uuid, options, vms),
        );
        // Clients that know none of these fields expect 204.
        return (body.stop ?? body.start ?? body.definition) === undefined
          ? undefined
          : respondJson(200, plan);
      },
    },
    (input) =>
      tracking.answer(input, {
        async run(uuid, control) {
          const options = { ...input.body, hasQuota: input.hasQuota, hasGrant: input.hasGrant };
          await workflows.run(uuid, await (await disks.snapshots()).reverting(uuid, options, vms), control);
        },
        needsStorage: true,
        answer: () => respondEmpty(204),
      }),
  );

  endpoints.add(
    {
      ...guarded,
      id: "SnapshotDelete",
      method: "delete",
      path: "/vms/{uuid}/snapshots",
      summary: "Delete a snapshot of a VM",
      description:
        "The snapshot is gone at once. The operation then merges its files. That yields to other " +
        "operations on the VM, and resumes automatically.",
      query: Named,
      answers: { 204: { description: "It is deleted" } },
      async dryRun({ uuid, query, request, exchange }) {
        const guard = editGuard(SNAPSHOTS, readIfMatch(request.headers), exchange);
        await (await disks.snapshots()).check.delete(uuid, query.name, undefined, undefined, guard);
      },
    },
    (input) =>
      change(
        input,
        (snapshots, uuid, control) =>
          snapshots.delete(uuid, input.query.name, control, undefined, input.guardOf(SNAPSHOTS)),
      ),
  );

  endpoints.add(
    {
      ...guarded,
      id: "SnapshotUpdate",
      method: "put",
      path: "/vms/{uuid}/snapshots",
      summary: "Update a snapshot of a VM",
      description: "Renames it, or changes its description.",
      query: Named,
      body: { schema: SnapshotLabelsSchema, example: { description: "Before the upgrade to 16" } },
      answers: { 204: { description: "It is changed" } },
      async dryRun({ uuid, query, body, request, exchange }) {
        const guard = editGuard(SNAPSHOTS, readIfMatch(request.headers), exchange);
        await (await disks.snapshots()).update(uuid, query.name, body, { ...DRY_RUN, guard });
      },
    },
    (input) =>
      change(
        input,
        (snapshots, uuid) =>
          snapshots.update(uuid, input.query.name, input.body, { guard: input.guardOf(SNAPSHOTS) }),
      ),
  );

  endpoints.add({
    ...changing,
    id: "SnapshotForget",
    method: "post",
    path: "/vms/{uuid}/snapshots/forget",
    summary: "Forget the snapshots of a VM",
    description: "For a VM whose overlays other tools have merged or removed. No file is changed.",
    answers: { 204: { description: "It has no snapshots" } },
    dryRun: async ({ uuid }) => (await disks.snapshots()).check.forget(uuid),
  }, (input) => change(input, (snapshots, uuid, control) => snapshots.forget(uuid, control)));
}
