// SPDX-License-Identifier: GPL-2.0-or-later
import { int64, text } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import { validateMigrateOptions } from "../../../model/definition/validate_migrate.ts";
import type { VmUseCases } from "../../../vm/interfaces/use_cases.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";
import { hasGrant, hasQuota } from "../../pipeline/exchange.ts";
import { respondEmpty, respondJson } from "../../../http/respond.ts";
import { MigrateQuerySchema, RestartQuerySchema } from "../../schema/queries.ts";
import {
  MigrationInfoSchema,
  VmBootOptionsSchema,
  VmMigrateOptionsSchema,
  VmShutdownOptionsSchema,
} from "../../schema/vms.ts";
import { checkStop, StopOptionsSchema, WorkflowPlanSchema } from "../../schema/workflows.ts";
import { nameOf } from "../../../model/access/principal.ts";
import { MigrationType } from "../../../model/enums.ts";
import type { OperationControl } from "../../../vm/operations/operation_handle.ts";
import { MigrationVerdictSchema } from "../../../wire/migrations.ts";
import type { TrackedRequest, Tracking } from "../../pipeline/tracking.ts";
import { type GuestSignal, KEY_CODES, KEYS_AT_ONCE_MAX } from "../../../model/keys.ts";
import { type ErrorKind, fieldIssue } from "../../../model/error.ts";
import { DRY_RUN } from "../../../model/dry_run.ts";
import { msg } from "../../../model/message.ts";

/** Possible failures of run state changes. */
const FAILURES: readonly ErrorKind[] = ["conflict", "refused", "unavailable", "timeout"];

const RescanSchema = z.object({
  items: z.array(z.object({
    path: text("The path of the disk"),
    before: int64("MiB that the guest saw"),
    size: int64("MiB that it sees now"),
  })),
}).openapi("Rescan");

const KeyPressSchema = z.strictObject({
  keys: z.array(z.enum([...KEY_CODES.keys()])).min(1).max(KEYS_AT_ONCE_MAX).openapi({
    description: "Keys that are held down together, by their names on a US keyboard",
  }),
}).openapi("KeyPress");

/** Operations on running VMs (protocol.md §1): boot, shutdown, pause, resume, migration. */
export function addRunstateOperations(
  endpoints: Endpoints,
  o: { readonly vms: VmUseCases; readonly tracking: Tracking },
): void {
  const { vms, tracking } = o;

  endpoints.add({
    id: "VmBoot",
    access: "operator",
    method: "post",
    path: "/vms/{uuid}/runstate/boot",
    tag: "VMs",
    summary: "Start a VM",
    description: "Without a body, the VM starts as its definition says.",
    body: {
      schema: VmBootOptionsSchema,
      optional: true,
      example: { cloud_init: [{ name: "ci-userdata", value: "#cloud-config\nhostname: web1\n" }] },
    },
    answers: { 204: { description: "The VM runs" } },
    at: "vm",
    starts: true,
    timeoutClass: "storage", // it may read a whole memory state
    tracked: true,
    failures: [...FAILURES, "storage"],
    dryRun: ({ uuid, body, exchange }) =>
      vms.check.boot(uuid, { ...body, hasQuota: hasQuota(exchange), hasGrant: hasGrant(exchange) }),
  }, (input) =>
    tracking.answer(input, {
      run: (uuid, control) =>
        vms.boot(uuid, { ...input.body, hasQuota: input.hasQuota, hasGrant: input.hasGrant }, control),
      needsStorage: input.body.cloud_init.length > 0,
      answer: respondDone,
    }));

  endpoints.add({
    id: "VmShutdown",
    access: "operator",
    method: "delete",
    path: "/vms/{uuid}/runstate/boot",
    tag: "VMs",
    summary: "Shut down a VM",
    description: "Without a body, the guest is asked by its agent and by ACPI (force 0).",
    body: { schema: VmShutdownOptionsSchema, optional: true, example: { force: 0 } },
    answers: {
      202: { description: "The guest was asked (force 0)" },
      204: { description: "The VM is off (force 1, 2, or force_after)" },
    },
    at: "vm",
    tracked: true,
    timeoutClass: "storage", // force_after may be long
    failures: [...FAILURES, "cancelled"],
    dryRun: ({ uuid, body }) =>
      body.force_after === undefined
        ? vms.check.shutdown(uuid, body)
        : vms.workflows.plan(uuid, { verb: "stop", stop: body }),
  }, (input) => {
    const { body } = input;
    const isWorkflow = body.force_after !== undefined;
    return tracking.answer(input, {
      run: (uuid, control) =>
        isWorkflow
          ? vms.workflows.run(uuid, { verb: "stop", stop: body }, control)
          : vms.shutdown(uuid, body),
      answer: () => respondEmpty(body.force === 0 && !isWorkflow ? 202 : 204),
    });
  });

  endpoints.add({
    id: "VmRestart",
    access: "operator",
    method: "post",
    path: "/vms/{uuid}/runstate/restart",
    tag: "VMs",
    summary: "Restart a VM",
    description:
      "Checks that the VM can start, stops its guest, and starts it with its pending changes. While it waits " +
      "for the guest, it can be cancelled, and a VmShutdown or another restart takes its place.",
    body: { schema: StopOptionsSchema, optional: true, rules: checkStop, example: { force_after: 120 } },
    answers: {
      200: { description: "With dry_run: the steps", schema: WorkflowPlanSchema },
      204: { description: "The VM runs again" },
    },
    at: "vm",
    starts: true,
    tracked: true,
    timeoutClass: "storage",
    failures: [...FAILURES, "cancelled"],
    query: RestartQuerySchema,
  }, async (input) => {
    const workflow = { verb: "restart", stop: input.body, start: { cloud_init: [] } };
    if (input.query.dry_run === "true") {
      return respondJson(200, await vms.workflows.plan(input.uuid, workflow));
    }
    return await tracking.answer(input, {
      run: (uuid, control) => vms.workflows.run(uuid, workflow, control),
      answer: respondDone,
    });
  });

  endpoints.add({
    id: "VmPause",
    access: "operator",
    method: "post",
    path: "/vms/{uuid}/runstate/pause",
    tag: "VMs",
    summary: "Pause a VM",
    answers: { 204: { description: "The VM is paused" } },
    at: "vm",
    tracked: true,
    failures: FAILURES,
    dryRun: ({ uuid }) => vms.check.pause(uuid),
  }, (input) => tracking.answer(input, { run: (uuid) => vms.pause(uuid), answer: respondDone }));

  endpoints.add({
    id: "VmResume",
    access: "operator",
    method: "delete",
    path: "/vms/{uuid}/runstate/pause",
    tag: "VMs",
    summary: "Resume a VM",
    answers: { 204: { description: "The VM runs" } },
    at: "vm",
    tracked: true,
    failures: FAILURES,
    dryRun: ({ uuid }) => vms.check.resume(uuid),
  }, (input) => tracking.answer(input, { run: (uuid) => vms.resume(uuid), answer: respondDone }));

  const signalling = {
    access: "operator",
    method: "post",
    tag: "VMs",
    answers: { 204: { description: "The guest has got it" } },
    at: "vm",
    failures: FAILURES,
  } as const;
  const signal = (input: TrackedRequest, signal: GuestSignal) =>
    tracking.answer(input, { run: (uuid) => vms.signal(uuid, signal), answer: respondDone });

  endpoints.add({
    ...signalling,
    id: "VmReset",
    path: "/vms/{uuid}/runstate/reset",
    summary: "Reset a VM",
    description:
      "The guest boots again at once, in the same QEMU. What it has not written to its disks is lost.",
    tracked: true,
    dryRun: ({ uuid }) => vms.check.signal(uuid, { kind: "reset" }),
  }, (input) => signal(input, { kind: "reset" }));

  endpoints.add({
    ...signalling,
    id: "VmInterrupt",
    path: "/vms/{uuid}/runstate/nmi",
    summary: "Interrupt a VM",
    description: "A non-maskable interrupt. A guest that is set up for it crashes, and writes a dump.",
    tracked: true,
    dryRun: ({ uuid }) => vms.check.signal(uuid, { kind: "nmi" }),
  }, (input) => signal(input, { kind: "nmi" }));

  endpoints.add({
    ...signalling,
    id: "VmKeys",
    path: "/vms/{uuid}/runstate/keys",
    summary: "Press keys in a VM",
    body: { schema: KeyPressSchema, example: { keys: ["ctrl", "alt", "delete"] } },
    dryRun: ({ uuid, body }) => vms.check.signal(uuid, { kind: "keys", ...body }),
  }, ({ uuid, body }) => vms.signal(uuid, { kind: "keys", ...body }).then(respondDone));

  endpoints.add({
    id: "VmRescan",
    access: "operator",
    method: "post",
    path: "/vms/{uuid}/runstate/rescan",
    tag: "VMs",
    summary: "Rescan the LUNs of a VM",
    description:
      "The running guest sees that they have grown. A LUN that has shrunk, or is another one, is refused.",
    answers: { 200: { description: "The guest sees the present sizes", schema: RescanSchema } },
    at: "vm",
    failures: FAILURES,
    dryRun: ({ uuid }) => vms.check.rescan(uuid),
  }, async ({ uuid }) => respondJson(200, { items: await vms.rescan(uuid) }));

  endpoints.add({
    id: "VmMigrate",
    access: "operator",
    method: "post",
    path: "/vms/{uuid}/runstate/migrate",
    tag: "VMs",
    summary: "Migrate a VM",
    description:
      "Moves the VM to another host. It must be poweroff or crashed for a cold migration (0), and running or paused for a live one (1). Without a host, " +
      "the least loaded host that can take the VM is chosen. The answer comes when the migration has begun. Its operation ends " +
      "with it, and shows the progress. With start, the target of a cold migration then starts the VM.",
    query: MigrateQuerySchema,
    body: {
      schema: VmMigrateOptionsSchema,
      rules: (body) => [
        ...validateMigrateOptions(body),
        ...body.start && (body.migration_type !== MigrationType.cold || body.start.snapshot !== undefined)
          ? [fieldIssue("start", msg`needs a cold migration, and cannot resume from a snapshot`)]
          : [],
      ],
      example: {
        host: "",
        migration_type: 1,
        deadline: 300,
        convergence: ["downtime", "throttle", "giveup"],
      },
    },
    answers: {
      200: {
        description: "With dry_run: whether each host can take the VM, best host first",
        schema: z.array(MigrationVerdictSchema),
      },
      202: { description: "The target can take the VM, and the migration has begun" },
    },
    at: "vm",
    namedHost: ({ body }) => body.host || undefined,
    starts: ({ body }) => body.start !== undefined,
    tracked: true,
    failures: [...FAILURES, "cancelled", "unimplemented"],
  }, async (input) => {
    const { query, principal, body: { start, ...body } } = input;
    if (query.dry_run === "true") {
      return respondJson(
        200,
        await vms.migrationTargets(input.uuid, { ...body, ...start && { willStart: true } }, DRY_RUN),
      );
    }
    const run = async (control: OperationControl) => {
      const { ended } = await vms.migrate(input.uuid, body, control);
      control.begun();
      return await ended;
    };
    const by = principal && nameOf(principal);
    return await tracking.answer(input, {
      run: (uuid, control) =>
        vms.workflows.run(
          uuid,
          { verb: "migrate", change: { places: "elsewhere", run }, start, by },
          control,
        ),
      needsStorage: true,
      answer: () => respondEmpty(202),
      answerBegun: () => respondEmpty(202),
    });
  });

  endpoints.add({
    id: "VmMigrateGet",
    access: "viewer",
    method: "get",
    path: "/vms/{uuid}/runstate/migrate",
    tag: "VMs",
    summary: "Get the progress of the migration of a VM",
    answers: { 200: { description: "State and progress", schema: MigrationInfoSchema } },
    at: "vm",
    failures: FAILURES,
  }, async ({ uuid }) => {
    return respondJson(200, await vms.migration(uuid));
  });

  endpoints.add({
    id: "VmMigrateAbort",
    access: "operator",
    method: "delete",
    path: "/vms/{uuid}/runstate/migrate",
    tag: "VMs",
    summary: "Abort the migration of a VM",
    answers: { 204: { description: "The migration was aborted" } },
    at: "vm",
    tracked: true,
    failures: FAILURES,
    dryRun: ({ uuid }) => vms.check.abortMigration(uuid),
  }, (input) => tracking.answer(input, { run: (uuid) => vms.abortMigration(uuid), answer: respondDone }));
}

function respondDone(): Response {
  return respondEmpty(204);
}
