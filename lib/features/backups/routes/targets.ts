// SPDX-License-Identifier: GPL-2.0-or-later
import { invalidRequest } from "../../../http/body.ts";
import { respondEmpty, respondJson } from "../../../http/respond.ts";
import { addWarning } from "../../../http/warning.ts";
import { BACKUP_NAME } from "../../../model/storage/backup.ts";
import { DRY_RUN } from "../../../model/dry_run.ts";
import { fieldIssue } from "../../../model/error.ts";
import { allWarnings, msg, safe } from "../../../model/message.ts";
import { type Keep, keepTotal } from "../../../model/storage/retention.ts";
import { SHARED_ROOT } from "../../../model/paths.ts";
import { LABEL, LABEL_RULE } from "../../../model/placement_rules.ts";
import { OFFSITE_STATES } from "../model/offsite_state.ts";
import type { BackupObjects } from "../server/objects.ts";
import type { Offsite } from "../server/offsite.ts";
import { StoredTargetSchema, TargetLoginSchema, TargetSettingsSchema } from "../schema/targets.ts";
import { flag, int32, int64, text, timestamp, Uuid } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import type { Endpoints } from "../../../api/pipeline/endpoints.ts";
import { addObjectChange } from "../../../api/pipeline/object_change.ts";
import type { Tracking } from "../../../api/pipeline/tracking.ts";
import { RETENTION_FIELDS } from "../../../wire/jobs.ts";
import { MessageFieldsSchema } from "../../../wire/message_fields.ts";

interface OffsiteUseCases extends BackupObjects {
  readonly offsite: () => Promise<Offsite>;
}

const Name = text("The name of the backup").regex(BACKUP_NAME, "must be like 20261226-153000");
const Settings = TargetSettingsSchema.extend(RETENTION_FIELDS).partial().strict().openapi(
  "BackupTargetSettings",
);
const AS_OF = "Reads a versioned S3 bucket as it was then, in UTC milliseconds. The host needs rclone";
const TIME_MAX = Date.UTC(9_999, 0);
const AsOf = z.int().min(1).max(TIME_MAX).openapi({ description: AS_OF }).optional();
const AddSchema = z.strictObject({
  login: TargetLoginSchema.strict(),
  settings: Settings.optional(),
  asof: AsOf,
})
  .openapi("BackupTargetOptions");
const AddedSchema = z.object({ created: flag("Whether the repository is new") }).openapi("BackupTargetAdded");
const ListSchema = z.object({
  items: z.array(
    StoredTargetSchema.extend({
      checked: timestamp("When a check last passed"),
      lockeduntil: timestamp(
        "The earliest end of a needed object's lock, as last read back; 0: unknown or none",
      )
        .optional(),
      problem: text("Why its last maintenance failed, or empty"),
      problem_fields: MessageFieldsSchema,
    }).openapi("BackupTarget"),
  ),
}).openapi("BackupTargetList");
const BackupsSchema = z.object({
  items: z.array(
    z.object({
      vm: Uuid,
      vmname: text("The name that the VM had"),
      name: Name,
      taken: timestamp("The instant that it shows"),
      job: text("The job that made it, or empty"),
      size: int64("MiB with its chain, before deduplication and compression"),
      snapshot: text("restic's ID"),
      cluster: text("The ID of the cluster that wrote it; empty if an older version did").optional(),
      host: text("The name of the host that wrote it, or empty").optional(),
      own: flag("Whether this cluster wrote or adopted it. It deletes no others").optional(),
      state: z.enum(OFFSITE_STATES).optional().openapi({
        description:
          "At its upload: partial lacks disks, and suspect may lack writes. Missing if an older version wrote it",
      }),
      lacks: z.array(text("A path")).optional().openapi({
        description: "The disks and files of the VM that it lacks, also by skip_backup. Missing up to 0.6",
      }),
    }).openapi("OffsiteBackup"),
  ),
  asof: timestamp("As in the request").optional(),
}).openapi("OffsiteBackupList");
const CheckSchema = z.strictObject({
  all: flag("Read all data, not only the day's part").default(false),
  prune: flag("Then apply retention, and free the space").default(false),
}).openapi("BackupTargetCheckOptions");
const CheckedSchema = z.object({ removed: int32("Snapshots that retention removed") }).openapi(
  "BackupTargetChecked",
);
const AdoptSchema = z.strictObject({
  writer: text("Only those of this cluster, by its ID or the first 8 characters; or unknown").min(1)
    .optional(),
  vm: Uuid.optional(),
}).openapi("BackupAdoptionOptions");
const AdoptedSchema = z.object({ adopted: int32("Snapshots that were not this cluster's before") })
  .openapi("BackupAdoption");
const transfer = { target: text("The name of the target"), name: Name };
const UploadSchema = z.strictObject(transfer).openapi("BackupUploadOptions");
const FetchSchema = z.strictObject({
  ...transfer,
  pool: text("The path of a file pool").default(SHARED_ROOT),
  snapshot: text("restic's ID, if several clusters wrote a backup of that name").min(8).optional(),
  asof: AsOf,
}).openapi("BackupFetchOptions");
const TransferSchema = z.object({
  snapshot: text("restic's ID"),
  bytes: int64("New data that was transferred, before compression"),
}).openapi("BackupTransfer");

/** Operations on off-site targets. Any host runs restic, and the host with the CA stores credentials. */
export function addBackupTargetOperations(
  endpoints: Endpoints,
  { offsite, backupTargets, tracking, signer: at, catchUp }: OffsiteUseCases & {
    readonly tracking: Tracking;
    readonly signer: () => string | undefined;
    readonly catchUp: () => Promise<void>;
  },
): void {
  const path = "/backup-targets/{name}", targets = async () => (await offsite()).targets;
  const failures = ["not_found", "conflict", "unimplemented", "storage", "unavailable", "timeout"] as const;
  const common = { tag: "Backups", access: "admin", failures } as const;
  const long = { ...common, method: "post", tracked: true, failures: [...failures, "cancelled"] } as const;
  const answering = { needsStorage: true, answer: (result: object) => respondJson(200, result) };
  const example = { target: "s3", name: "20261226-153000" };

  endpoints.add(
    {
      ...common,
      id: "BackupTargetList",
      method: "get",
      path: "/backup-targets",
      summary: "List the off-site targets",
      answers: { 200: { description: "Sorted by name", schema: ListSchema } },
    },
    async () =>
      respondJson(200, {
        items: await endpoints.onStorage(msg`list the backup targets`, async () => (await targets()).list()),
      }),
  );

  addObjectChange(endpoints, {
    ...common,
    id: "BackupTargetAdd",
    method: "put",
    path,
    summary: "Add an off-site target, or replace its login",
    description:
      "Opens the restic repository, or creates it. The login is stored encrypted, and cannot be read back.",
    body: { schema: AddSchema, example: { login: { url: "/mnt/offsite", password: "correct-horse-16" } } },
    answers: {
      200: {
        description: "It works",
        schema: AddedSchema,
        headers: { Warning: "As for SecretSet, or that it has other clusters' backups" },
      },
    },
    at,
    catchUp,
    kind: backupTargets.kind,
    current: ({ name }) => backupTargets.of(name),
  }, async ({ name, body: { login, settings = {}, asof: asOf } }, mode, user) => {
    const { created, warning } = await (await targets()).add(checked(name), login, settings, user, {
      ...mode,
      asOf,
    });
    return addWarning(
      respondJson(200, { created }),
      allWarnings([warning, idleRetention(settings, settings)]),
    );
  });

  addObjectChange(endpoints, {
    kind: backupTargets.kind,
    id: "BackupTargetSet",
    tag: "Backups",
    method: "put",
    path: `${path}/settings`,
    summary: "Change the retention and limits of an off-site target",
    description:
      "Omitted fields keep their values, also within keep. A lock needs a bucket whose default retention is at least as long, in compliance mode.",
    body: { schema: Settings, example: { keep: { daily: 30 } } },
    failures: ["not_found", "conflict", "stale", "storage", "unavailable", "timeout"],
  }, async ({ name, body }, mode) => {
    return await endpoints.onStorage(
      msg`change the backup targets`,
      async () => (await targets()).set(name, body, mode),
    ).then((before) => idleRetention({ appendonly: body.appendonly ?? before?.appendonly }, body));
  });

  addObjectChange(endpoints, {
    ...common,
    id: "BackupTargetRemove",
    method: "delete",
    path,
    summary: "Remove an off-site target",
    answers: { 204: { description: "Its login is deleted. The repository is untouched" } },
    at,
    catchUp,
    kind: backupTargets.kind,
    current: ({ name }) => backupTargets.of(name),
  }, async ({ name }, mode) => await (await targets()).remove(name, mode));

  endpoints.add(
    {
      ...long,
      id: "BackupTargetCheck",
      path: `${path}/check`,
      summary: "Check an off-site target, and optionally prune it",
      body: { schema: CheckSchema, optional: true, example: { prune: true } },
      answers: { 200: { description: "No damage was found", schema: CheckedSchema } },
      dryRun: async ({ name, body }) => (await targets()).check(name, body, undefined, DRY_RUN),
    },
    (input) =>
      tracking.answer(input, {
        ...answering,
        targets: { objects: [{ kind: "backup target", name: input.name }] },
        run: async (_, { signal }) => (await targets()).check(input.name, input.body, signal),
      }),
  );

  endpoints.add(
    {
      ...common,
      id: "OffsiteBackupList",
      method: "get",
      path: `${path}/backups`,
      summary: "List the backups in an off-site target",
      query: z.object({
        asof: z.coerce.number().int().min(1).max(TIME_MAX).openapi({ description: AS_OF }).optional(),
        vm: Uuid.openapi({ description: "Only those of this VM" }).optional(),
      }),
      answers: { 200: { description: "The oldest first", schema: BackupsSchema } },
    },
    async ({ name, request, query: { asof, vm } }) =>
      respondJson(200, { items: await (await offsite()).list(name, request.signal, asof, vm), asof }),
  );

  endpoints.add({
    ...common,
    id: "BackupTargetAdopt",
    method: "post",
    path: `${path}/adopt`,
    summary: "Adopt other clusters' backups in an off-site target",
    description: "Retention and deletion then apply to them. What those clusters write later is not adopted.",
    body: { schema: AdoptSchema, example: { writer: "1a2b3c4d" } },
    answers: { 200: { description: "They are this cluster's", schema: AdoptedSchema } },
    dryRun: async ({ name, body }) => (await targets()).adopt(name, body, DRY_RUN),
  }, async ({ name, body }) => respondJson(200, await (await targets()).adopt(name, body)));

  endpoints.add({
    ...common,
    id: "OffsiteBackupDelete",
    method: "delete",
    path: `${path}/backups`,
    summary: "Delete a backup from an off-site target",
    description: "This cluster must have written or adopted it.",
    query: z.strictObject({ vm: Uuid, backup: Name }),
    answers: { 204: { description: "The next prune frees its space" } },
    dryRun: async ({ name, query }) => (await targets()).forget(name, query.vm, query.backup, DRY_RUN),
  }, async ({ name, query }) => {
    await (await targets()).forget(name, query.vm, query.backup);
    return respondEmpty(204);
  });

  endpoints.add(
    {
      ...long,
      id: "BackupUpload",
      path: "/vms/{uuid}/backups/upload",
      summary: "Upload a backup of a VM",
      description: "The backup and its chain become one restic snapshot, unless the target has it already.",
      body: { schema: UploadSchema, example },
      answers: { 200: { description: "The target has it", schema: TransferSchema } },
      dryRun: async ({ uuid: vm, body }) => (await offsite()).upload({ ...body, vm }, undefined, DRY_RUN),
    },
    (input) =>
      tracking.answer(input, {
        ...answering,
        run: async (vm, control) => (await offsite()).upload({ ...input.body, vm }, control),
      }),
  );

  endpoints.add(
    {
      ...long,
      id: "BackupFetch",
      path: "/vms/{uuid}/backups/fetch",
      summary: "Fetch an off-site backup of a VM",
      description:
        "Copies what a pool lacks of the backup and its chain, and verifies it. The VM need not exist.",
      body: { schema: FetchSchema, example },
      answers: { 200: { description: "It can be restored like any backup", schema: TransferSchema } },
      dryRun: async ({ uuid: vm, body }) =>
        (await offsite()).fetch({ ...body, vm, asOf: body.asof }, undefined, DRY_RUN),
    },
    (input) =>
      tracking.answer(input, {
        ...answering,
        run: async (vm, control) =>
          (await offsite()).fetch({ ...input.body, vm, asOf: input.body.asof }, control),
      }),
  );
}

function checked(name: string): string {
  if (LABEL.test(name) && name !== "none") return name;
  throw invalidRequest([fieldIssue("name", msg`${safe(LABEL_RULE)}, and must not be "none"`)]);
}

/** Warns if a request sets a retention that its target never applies. */
function idleRetention(
  target: { readonly appendonly?: boolean | undefined } | undefined,
  request: { readonly keep?: Keep | undefined } | undefined,
): string | undefined {
  if (!target?.appendonly || keepTotal(request?.keep ?? {}) === 0) return undefined;
  return "its retention has no effect while it is append-only; prune it from a trusted machine";
}
