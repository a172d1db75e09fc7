// SPDX-License-Identifier: GPL-2.0-or-later
import type { Tracking } from "../../../api/pipeline/tracking.ts";
import type { Inventory } from "../../../cluster/inventory/inventory.ts";
import { BYTES_TYPE, respond, respondEmpty, respondJson } from "../../../http/respond.ts";
import {
  type Backup,
  BACKUP_DEADLINE_S,
  BACKUP_NAME,
  type BackupOptions,
  CONFIG_FILES,
  DRILL_DEADLINE_S,
  DRILL_PICTURE,
  LATEST_BACKUPS_MAX,
  TPM_FILES,
} from "../../../model/storage/backup.ts";
import { DRY_RUN } from "../../../model/dry_run.ts";
import { fieldIssue, VirtxError } from "../../../model/error.ts";
import { msg, safe } from "../../../model/message.ts";
import { EXTRA_DISKS_MAX } from "../../../model/limits.ts";
import { defaultBackupPool } from "../../../model/storage/backup_pool.ts";
import type { Pools } from "../../../storage/pools.ts";
import { maySee, type Principal, type User } from "../../../model/access/principal.ts";
import { isUuid } from "../../../model/uuid.ts";
import { onStorage } from "../../../posix/storage_error.ts";
import { flag, hostWish, int32, int64, text, timestamp, Uuid } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import type { Endpoints } from "../../../api/pipeline/endpoints.ts";
import { TeamView } from "../../../api/privacy/team_view.ts";
import { GuestFilesSchema, GuestPathQuery, WITH_FILE_RESTORE } from "../../../api/routes/vms/guest_files.ts";
import { integer } from "../../../api/schema/queries.ts";
import { VmdefSchema } from "../../../api/schema/vms.ts";
import { ConsistencySchema, ExcludeSchema } from "../../../api/routes/vms/snapshots.ts";
import type { BitmapRelease } from "./tracking.ts";
import type { BackupOwners, BackupQuery } from "../server/listing.ts";
import type { BackupUseCases, LazyBackups } from "../server/use_cases.ts";
import type { TeamAccess } from "../../../api/pipeline/operation.ts";
import { isInScope } from "../../../model/access/vm_scope.ts";
import type { VmOwners } from "../../../vm/ownership/vm_owners.ts";
import { backupQuotaOf } from "../../../api/pipeline/exchange.ts";
import { HEADERS } from "../../../http/headers.ts";

/** The most that one request reads. It is held in memory. */
const RANGE_MAX_BYTES = 8 << 20;

const PAGE_MAX = 10_000;

const WITH_DISK_QUOTA: TeamAccess = {
  admits: ({ limits }) => limits?.disk !== undefined,
  needs: "a disk quota that the backup counts towards",
};

const Name = text("The name of the backup").regex(BACKUP_NAME, "must be like 20261226-153000");
const DiskQuery = z.strictObject({
  name: Name,
  disk: integer("The position of the disk; without it 0, the first", 0, EXTRA_DISKS_MAX),
  salvage: z.enum(["true", "false"]).optional().openapi({
    description: "true: read what is left of a damaged disk, and name the damaged ranges instead of failing",
  }),
});

const TestSchema = z.object({
  time: timestamp("When it ended"),
  passed: flag("Whether the guest agent answered"),
  seconds: int32("How long the guest ran"),
  reason: text("Why it failed, or empty"),
  screenshot: flag("Whether BackupScreenshot has the guest's last screen"),
}).openapi("BackupTest");

const FileQuery = z.strictObject({ name: Name, ...GuestPathQuery.shape });

const BackupSchema = z.object({
  vm: Uuid,
  name: text("Its time in UTC"),
  pool: text("The path of its pool"),
  taken: timestamp("The instant that it shows"),
  consistency: ConsistencySchema,
  scheduled: flag("Whether a job or the VM's schedule has made it, and deletes it again"),
  job: text("The job that made it").optional(),
  charged: z.object({ host: Uuid }).optional().describe(
    "Set if it counts towards a disk quota, with the host that its VM was on. Its team can delete it",
  ),
  vmdef: VmdefSchema,
  disks: z.array(
    z.object({
      path: text("The path that it had in the VM"),
      id: text("Its ID in the VM. Missing in backups of earlier versions").optional(),
      bytes: int64("The size that the guest saw"),
      physical: int64("MiB that it takes in this backup, with expired bases that are not folded yet"),
      parent: text("The backup since which it only has the changes; empty if it is complete"),
      why: text("Why it is complete, or empty"),
      flaw: text("Why this disk cannot be restored; missing if no damage is known").optional(),
    }).openapi("BackupDisk"),
  ),
  partial: flag("Set if it lacks a disk of the VM, or has omitted_files").optional(),
  omitted_files: z.array(
    z.object({ element: text("The path of the element below <domain>"), path: text("The file") })
      .openapi("OmittedFile"),
  ).optional().describe("The files that the VM's libvirt XML names, and that no backup includes"),
  flaw: text("Why it cannot be restored whole; empty if no damage is known"),
  doubt: text("Why it may hold wrong data, although it can be restored").optional(),
  checksums: flag("Whether it and its bases have checksums").optional(),
  verified: timestamp("When it was last verified; 0 if never").optional(),
  includes: z.array(text("A file beside the disks, for BackupConfig or BackupTpm")).optional(),
  tpm_encrypted: flag("Set if its TPM state is encrypted with a key of the cluster").optional(),
  test: TestSchema.optional(),
  protected: flag("Set if it is exempt from retention, and cannot be deleted").optional(),
  description: text("A user's note").optional(),
  pulled: z.object({
    source: text("The name of the cluster that it was pulled from"),
    arrived: timestamp("When it was complete, by this host's clock"),
  }).optional().describe("Set in a vault"),
  origin: text("Set if it was fetched from a target to which another cluster wrote it: that writer")
    .optional(),
}).openapi("Backup") satisfies z.ZodType<Backup>;

const BackupListSchema = z.object({
  items: z.array(BackupSchema),
  missing: z.array(text("A pool that this host lacks, or a hung one that `partial` has left out")).optional(),
  next: text("The cursor of the next page; absent on the last").optional(),
}).openapi("BackupList");

const BackupOptionsSchema = z.strictObject({
  pool: text("The path of a file pool. Default: the only one for backups, or without any, /vms").optional(),
  allowstall: flag("Back up without staging space, although a hung pool then stalls the guest").optional(),
  full: flag("Copy everything, not only what has changed").default(false),
  incremental: flag("Copy only what has changed, even if the VM is off").optional(),
  compress: flag("Compress it with zstd").optional(),
  exclude: ExcludeSchema,
  deadline: int32("How many seconds a migration waits for it, before it is given up", 86_400).default(
    BACKUP_DEADLINE_S,
  ),
}).openapi("BackupOptions");

const VerificationSchema = z.object({
  verified: z.array(text("A backup that matches its checksums")),
  unchecked: z.array(text("A backup with files that lack checksums; only their lengths were compared")),
  unrestorable: z.array(
    z.object({ name: text("Of the backup"), reason: text("Why") }).openapi("UnrestorableBackup"),
  ).optional().openapi({
    description: "Those of them whose definition a restore as a new VM would refuse",
  }),
}).openapi("BackupVerification");

const ExtentSchema = z.object({ offset: int64("Bytes"), length: int64("Bytes") }).openapi("Extent");

const ExtentsSchema = z.object({
  items: z.array(ExtentSchema),
  damaged: z.array(ExtentSchema).optional().describe("With salvage: the ranges of which nothing is known"),
  next: int64("The offset for the next request; absent after the last").optional(),
}).openapi("Extents");

const LatestSchema = z.object({
  items: z.array(
    z.object({
      vm: Uuid,
      taken: timestamp("0 if it has none"),
      partial: flag("Whether it has left disks out").optional(),
    }).openapi("LatestBackup"),
  ),
  missing: z.array(text("A pool that hangs or that this host lacks")),
}).openapi("LatestBackups");

const LatestQuery = z.strictObject({
  vms: z.string().refine(
    (list) => list.split(",").every((vm, at) => at < LATEST_BACKUPS_MAX && isUuid(vm)),
    `must be up to ${LATEST_BACKUPS_MAX} UUIDs, separated by commas`,
  ).optional().openapi({ description: `Up to ${LATEST_BACKUPS_MAX} UUIDs, separated by commas` }),
});

/** Operations on backups. Only a new one needs the VM's host: any host reads them, also if the VM is gone. */
export function addBackupOperations(
  endpoints: Endpoints,
  o: {
    readonly service: LazyBackups & { readonly pools: Pick<Pools, "forBackups"> };
    readonly tracking: Tracking;
    readonly inventory: Pick<Inventory, "vm" | "vms" | "hosts">;
    readonly owners?: Pick<VmOwners, "of" | "ofAll" | "tagsFor"> | undefined;
    readonly releasingBitmaps: BitmapRelease;
  },
): void {
  const { service, tracking } = o;
  const common = {
    tag: "Backups",
    failures: ["not_found", "conflict", "storage", "unavailable", "timeout"],
  } as const;
  const use = <T>(what: string, task: (backups: BackupUseCases) => Promise<T>) =>
    endpoints.onStorage(safe(what), async () => await task(await service.backups()));
  const list = async (
    user: Principal | undefined,
    { partial, ...query }: BackupQuery & { readonly partial?: string | undefined },
  ) => {
    const isPartial = partial === "true";
    const { vm: wanted = () => true } = query;
    const view = TeamView.of(user, o.inventory);
    const owned = async (backups: readonly Backup[]): Promise<readonly Backup[]> => {
      const { owners } = o;
      if (user?.kind !== "user" || user.scope === undefined) return backups;
      const vms = await use("list backups", async () => await owners?.ofAll(backups.map(({ vm }) => vm)));
      // Clients tell by these tags what a team may restore.
      return backups.flatMap(({ vmdef, ...backup }) => {
        const owner = vms?.get(backup.vm);
        const custom = owners?.tagsFor(vmdef.custom, owner) ?? vmdef.custom;
        return view?.hasVm(backup.vm, owner ?? vmdef) === false
          ? []
          : { ...backup, vmdef: { ...vmdef, custom } };
      });
    };
    // For a deleted VM without a record, only its backups tell whose it was.
    const gone = view && deletedAmong(wanted, o.inventory);
    const ofDeleted = gone &&
      await use("list backups", (all) => all.page({ vm: gone, isPartial, signal: query.signal }));
    const ownDeleted = new Set(ofDeleted ? (await owned(ofDeleted.items)).map(({ vm }) => vm) : []);
    const isVisible = (vm: string): boolean =>
      maySee(user, o.inventory.vm(vm)?.host ?? "") && (!view || view.hasVm(vm) || ownDeleted.has(vm));
    // Filtered first, so that no cursor names a VM that the user may not see.
    const vm: BackupOwners = typeof wanted !== "string"
      ? (one) => wanted(one) && isVisible(one)
      : isVisible(wanted)
      ? wanted
      : () => false;
    const [{ items, missing, next }, unseen] = await use(
      "list backups",
      (all) => Promise.all([all.page({ ...query, vm, isPartial }), all.outOfSight(view ? vm : wanted)]),
    );
    const unread = [...new Set([...missing, ...unseen])];
    const shown = await owned(items);
    return respondJson(200, {
      missing: isPartial || unread.length > 0 ? unread : undefined,
      items: shown,
      next,
    });
  };
  /** A stolen token must not destroy the backups of jobs and administrators. */
  const deleting = {
    forTeams: WITH_DISK_QUOTA,
    async isOwn(
      { uuid: vm, query: { name } }: { uuid: string; query: { name: string } },
      { scope = {} }: User,
    ): Promise<boolean> {
      const { items } = await use("list backups", (all) => all.page({ vm, name }));
      const present = o.inventory.vm(vm) ?? await use("list backups", async () => await o.owners?.of(vm));
      const owners = present ? [present] : items.map(({ vmdef }) => vmdef);
      if (owners.length === 0 || !owners.every((owner) => isInScope(owner, scope))) return false;
      if (items.length === 0) throw new VirtxError("no_such_backup", msg`There is no backup ${name}`);
      if (items.every(({ charged }) => charged)) return true;
      throw new VirtxError(
        "role_required",
        msg`Deleting backup ${name} needs the admin role: it does not count towards your quota`,
      );
    },
  };
  const listing = {
    ...common,
    access: "viewer",
    method: "get",
    query: z.strictObject({
      partial: z.enum(["true", "false"]).optional().openapi({
        description: "true: skip hung pools instead of failing",
      }),
      limit: integer(
        "The size of a page, in which copies of a backup count once. Pages go from VM to VM, and from the " +
          "newest backups of each to its oldest. Without it, all are listed",
        1,
        PAGE_MAX,
      ),
      cursor: z.string().regex(/^[\da-f-]{36}_\d{8}-\d{6}$/, "must be the `next` of a page").optional()
        .openapi({
          description: "The `next` of the previous page",
        }),
    }),
    answers: { 200: { description: "The oldest first", schema: BackupListSchema } },
  } as const;

  endpoints.add(
    {
      ...listing,
      id: "BackupList",
      path: "/backups",
      summary: "List all backups",
      isFiltered: true,
      query: listing.query.extend({
        deleted: z.enum(["true", "false"]).optional().openapi({
          description: "true: only those of VMs that no host has",
        }),
        vmname: z.string().optional().openapi({
          description: "Only those of VMs whose newest backup in some pool records this name",
        }),
        former: z.enum(["true", "false"]).optional().openapi({
          description: "true: `vmname` also matches the names of a VM in its earlier backups",
        }),
        cached: z.enum(["true", "false"]).optional().openapi({
          description:
            "true: `vmname` is faster, but may miss for an hour what was changed in a pool by hand",
        }),
      }),
    },
    ({ exchange, request: { signal }, query: { deleted, vmname: vmName, former, cached, ...query } }) => {
      const vm = deleted === "true" ? (vm: string) => !o.inventory.vm(vm) : undefined;
      const isCached = cached === "true";
      return list(exchange.principal, {
        ...query,
        vm,
        vmName,
        orFormer: former === "true",
        isCached,
        signal,
      });
    },
  );
  endpoints.add(
    {
      ...listing,
      id: "VmBackupList",
      path: "/vms/{uuid}/backups",
      summary: "List the backups of a VM",
      query: listing.query.extend({ name: Name.optional() }),
    },
    ({ uuid: vm, exchange, request: { signal }, query }) =>
      list(exchange.principal, { ...query, vm, signal }),
  );
  endpoints.add({
    ...listing,
    id: "BackupLatest",
    path: "/backups/latest",
    summary: "Get the time of the latest backup of some VMs",
    description: "It skips backups whose own files are known to be damaged, but does not check their bases.",
    query: LatestQuery,
    answers: { 200: { description: "One item for each VM", schema: LatestSchema } },
    isFiltered: true,
  }, async ({ exchange: { principal }, query }) => {
    const vms = query.vms?.split(",").filter((vm) => maySee(principal, o.inventory.vm(vm)?.host ?? "")) ?? [];
    return respondJson(200, await use("list backups", (all) => all.latest(vms)));
  });

  const optionsOf = async (
    { pool, allowstall, ...options }: z.output<typeof BackupOptionsSchema>,
  ): Promise<BackupOptions> => ({
    ...options,
    pool: pool ??
      defaultBackupPool(
        await endpoints.onStorage(msg`list the pools`, () => service.pools.forBackups()),
        "manual",
      ),
    mustStage: !allowstall,
  });
  endpoints.add({
    ...common,
    id: "VmBackup",
    access: "operator",
    method: "post",
    path: "/vms/{uuid}/backups",
    summary: "Back up a VM",
    description: "The VM must run or be off. If it runs, or with incremental, only what has changed since " +
      "the last backup in the pool is copied, where that is known. VmRestore and BackupRestore restore it.",
    body: {
      schema: BackupOptionsSchema,
      optional: true,
      rules: ({ full, incremental }) =>
        full && incremental ? [fieldIssue("incremental", msg`cannot be combined with full`)] : [],
      example: { full: true },
    },
    answers: { 201: { description: "The backup is complete", schema: BackupSchema } },
    at: "vm",
    tracked: true,
    backsUp: true,
    timeoutClass: "storage",
    failures: [...common.failures, "refused", "cancelled"],
    dryRun: async ({ uuid, body, exchange }) =>
      (await service.backups()).checkTake(uuid, { ...await optionsOf(body), quota: backupQuotaOf(exchange) }),
  }, (input) =>
    tracking.answer(input, {
      run: async (uuid, control) =>
        await (await service.backups()).take(uuid, {
          ...await optionsOf(input.body),
          quota: input.backupQuotaMiB,
        }, control),
      needsStorage: true,
      answer: (backup) => respondJson(201, backup),
    }));

  endpoints.add({
    ...common,
    id: "BackupVerify",
    data: ({ query }) => ({ backup: query.name ?? "" }),
    access: "operator",
    method: "post",
    path: "/vms/{uuid}/backups/verify",
    summary: "Verify the backups of a VM",
    description:
      "Compares one backup and its bases, or all backups, with their checksums. Damage is recorded, and " +
      "answered with 409. A definition that would not restore is no damage, but is listed and raises a problem.",
    query: z.strictObject({ name: Name.optional() }),
    answers: { 200: { description: "No damage was found", schema: VerificationSchema } },
    tracked: true,
    failures: [...common.failures, "cancelled"],
    dryRun: async ({ uuid, query }) => (await service.backups()).checkVerify(uuid, query.name),
  }, (input) =>
    tracking.answer(input, {
      run: async (uuid, control) => await (await service.backups()).verify(uuid, input.query.name, control),
      needsStorage: true,
      answer: (result) => respondJson(200, result),
    }));

  endpoints.add({
    ...common,
    ...deleting,
    id: "BackupDelete",
    access: "admin",
    method: "delete",
    path: "/vms/{uuid}/backups",
    summary: "Delete a backup of a VM",
    description:
      "Deletion is permanent. No other backup may build on it, unless the VM was off for one of the two, or its " +
      "disks have grown between them. Then its files stay while they are needed. Only wait-if-busy makes it an " +
      "operation.",
    query: z.strictObject({ name: Name }),
    answers: { 204: { description: "It is deleted" } },
    dryRun: async ({ uuid, query }) => (await service.backups()).delete(uuid, query.name, DRY_RUN),
    tracked: true,
  }, async (input) => {
    const { uuid, query, ticket } = input;
    const remove = (backups: BackupUseCases): Promise<void> =>
      o.releasingBitmaps(input, () => backups.delete(uuid, query.name));
    if (ticket.preference.waitsIfBusy) {
      return await tracking.answer(input, {
        run: async () => await remove(await service.backups()),
        needsStorage: true,
        answer: () => respondEmpty(204),
      });
    }
    await use("delete a backup", remove);
    return respondEmpty(204);
  });

  endpoints.add({
    ...common,
    ...deleting,
    id: "BackupFold",
    access: "admin",
    method: "post",
    path: "/vms/{uuid}/backups/fold",
    summary: "Delete a backup of a VM that others build on",
    description: "What they need of it is merged into them first. Deletion is permanent.",
    query: z.strictObject({ name: Name }),
    answers: { 204: { description: "It is deleted" } },
    tracked: true,
    failures: [...common.failures, "cancelled"],
    dryRun: async ({ uuid, query }) => (await service.backups()).fold(uuid, query.name, undefined, DRY_RUN),
  }, (input) =>
    tracking.answer(input, {
      run: (uuid, control) =>
        o.releasingBitmaps(
          input,
          async () => await (await service.backups()).fold(uuid, input.query.name, control),
        ),
      needsStorage: true,
      answer: () => respondEmpty(204),
    }));

  endpoints.add(
    {
      ...common,
      id: "BackupExtents",
      data: ({ query }) => ({ backup: query.name }),
      access: "operator",
      method: "get",
      path: "/vms/{uuid}/backups/extents",
      summary: "List the data or the changes of a disk in a backup of a VM",
      description:
        "Without since, all outside the extents is zero. With it, all outside them is as in that backup. " +
        "If the disk has grown since, the rest of its new space is zero, and its last sector is listed.",
      query: DiskQuery.extend({
        since: Name.optional(),
        offset: integer("Start offset, in bytes", 0, Number.MAX_SAFE_INTEGER).optional(),
      }),
      answers: { 200: { description: "In order", schema: ExtentsSchema } },
    },
    async ({ uuid: vm, query: { offset = 0, since, name, disk = 0, ...query } }) => {
      const salvage = query.salvage === "true";
      if (salvage && since !== undefined) throw new VirtxError("invalid", msg`Use either since or salvage`);
      return respondJson(
        200,
        await use("read a backup", (backups) => backups.extents({ vm, name, disk, salvage }, offset, since)),
      );
    },
  );

  endpoints.add({
    ...common,
    id: "BackupTest",
    data: ({ query }) => ({ backup: query.name }),
    access: "operator",
    method: "post",
    path: "/vms/{uuid}/backups/test",
    summary: "Test that a backup of a VM boots",
    description:
      "Verifies the backup, boots it on throw-away overlays without a network, and waits for the guest " +
      "agent. The result is recorded in the backup. A failure is answered with 409.",
    query: z.strictObject({ name: Name }),
    body: {
      schema: z.strictObject({
        host: hostWish("The host that boots it; empty: that of the VM, or else this one"),
        deadline: int32("How many seconds to wait for the agent", 3_600).min(1).default(DRILL_DEADLINE_S),
      }).openapi("BackupTestOptions"),
      optional: true,
      example: { deadline: 120 },
    },
    answers: { 200: { description: "It has passed", schema: TestSchema } },
    at: ({ uuid, body }) => body.host || (o.inventory.vm(uuid)?.host ?? ""),
    namedHost: ({ uuid, body }) => body.host || (o.inventory.vm(uuid)?.host ?? ""),
    tracked: true,
    timeoutClass: "storage",
    failures: [...common.failures, "cancelled"],
    dryRun: async ({ uuid, query }) => (await service.drills()).check(uuid, query.name),
  }, (input) =>
    tracking.answer(input, {
      run: async (uuid, control) =>
        (await service.drills()).run(uuid, input.query.name, input.body.deadline, control),
      needsStorage: true,
      answer: (test) => respondJson(200, test),
    }));

  const binary = z.string().openapi({ format: "binary" });
  endpoints.add(
    {
      ...common,
      id: "BackupScreenshot",
      data: ({ query }) => ({ backup: query.name }),
      access: "operator",
      method: "get",
      path: "/vms/{uuid}/backups/screenshot",
      summary: "Get the screenshot from the test of a backup of a VM",
      query: z.strictObject({ name: Name }),
      answers: { 200: { description: "The guest's last screen", type: "image/png", schema: binary } },
    },
    async ({ uuid, query }) =>
      respond(
        200,
        await use("read a backup", (backups) => backups.readState(uuid, query.name, DRILL_PICTURE)),
        "image/png",
      ),
  );

  const browsing = {
    ...common,
    access: "admin",
    forTeams: WITH_FILE_RESTORE,
    method: "get",
    query: FileQuery,
    data: ({ query }: { query: { name: string } }) => ({ backup: query.name }),
  } as const;
  endpoints.add(
    {
      ...browsing,
      id: "BackupFileList",
      path: "/vms/{uuid}/backups/files",
      summary: "List the guest's files in a backup of a VM",
      description: "This host needs guestfish. Its appliance boots for each request.",
      answers: { 200: { description: "The entries of a directory, or one file", schema: GuestFilesSchema } },
    },
    ({ uuid, query: { name, path, filesystem }, request }) =>
      onStorage(msg`Cannot list the files of backup ${name}`, async () => {
        await using files = await (await service.backups()).browse(uuid, name, filesystem, request.signal);
        return respondJson(200, await files.list(path));
      }),
  );
  endpoints.add(
    {
      ...browsing,
      id: "BackupFileGet",
      path: "/vms/{uuid}/backups/file",
      summary: "Fetch a guest's file from a backup of a VM",
      description: "A directory is sent as a tar archive. A read error breaks the connection.",
      answers: { 200: { description: "The content", type: BYTES_TYPE, schema: binary } },
    },
    ({ uuid, query: { name, path, filesystem }, request }) =>
      onStorage(msg`Cannot fetch a file from backup ${name}`, async () => {
        await using held = new AsyncDisposableStack();
        const files = held.use(
          await (await service.backups()).browse(uuid, name, filesystem, request.signal),
        );
        const body = await files.fetch(path);
        held.move();
        return respond(200, body, BYTES_TYPE);
      }),
  );

  const stateRoutes = [
    ["BackupConfig", "config", "operator", "the domain XML or UEFI variables", CONFIG_FILES],
    // It holds the keys of encrypted disks.
    ["BackupTpm", "tpm", "admin", "the TPM state", TPM_FILES],
  ] as const;
  for (const [id, part, access, what, files] of stateRoutes) {
    endpoints.add(
      {
        ...common,
        id,
        ...access === "operator" &&
          { data: ({ query }: { query: { name: string } }) => ({ backup: query.name }) },
        access,
        method: "get",
        path: `/vms/{uuid}/backups/${part}`,
        summary: `Read ${what} in a backup of a VM`,
        query: z.strictObject({
          name: Name,
          file: z.enum(files).openapi({ description: "One of the backup's includes" }),
        }),
        answers: {
          200: {
            description: "The file",
            type: BYTES_TYPE,
            schema: z.string().openapi({ format: "binary" }),
          },
        },
      },
      async ({ uuid, query: { name, file } }) =>
        respond(
          200,
          await use("read a backup", (backups) => backups.readState(uuid, name, file)),
          BYTES_TYPE,
        ),
    );
  }

  endpoints.add({
    ...common,
    id: "BackupData",
    data: ({ query }) => ({ backup: query.name }),
    access: "operator",
    method: "get",
    path: "/vms/{uuid}/backups/data",
    summary: "Read a disk in a backup of a VM",
    description: `The bytes as the guest saw them, at most ${
      RANGE_MAX_BYTES >> 20
    } MiB at a time (RFC 9110 §14).`,
    query: DiskQuery,
    headers: { range: { description: "One range", example: "bytes=0-1048575" } },
    answers: {
      206: {
        description: "The range, or its beginning",
        type: BYTES_TYPE,
        schema: z.string().openapi({ format: "binary" }),
        headers: {
          "content-range": "The bytes that are sent, and the size of the disk",
          [HEADERS.damaged]: "With salvage: the ranges that are sent as zeros, as a JSON list of Extent",
        },
      },
    },
  }, async ({ uuid: vm, query: { name, disk = 0, salvage }, request }) => {
    const [, first, last] = /^bytes=(\d{1,15})-(\d{0,15})$/.exec(request.headers.get("range") ?? "") ?? [];
    const offset = Number(first), length = Math.min(RANGE_MAX_BYTES, Number(last || Infinity) + 1 - offset);
    if (!(length > 0)) {
      throw new VirtxError("invalid", msg`The request needs a header such as Range: bytes=0-1048575`);
    }
    const { bytes, size, damaged } = await use(
      "read a backup",
      (backups) => backups.read({ vm, name, disk, salvage: salvage === "true" }, { offset, length }),
    );
    const response = respond(206, bytes, BYTES_TYPE);
    if (damaged?.length) response.headers.set(HEADERS.damaged, JSON.stringify(damaged));
    response.headers.set("content-range", `bytes ${offset}-${offset + bytes.length - 1}/${size}`);
    return response;
  });
}

/** Those of the wanted VMs that no host has. Undefined if there can be none. */
function deletedAmong(wanted: BackupOwners, inventory: Pick<Inventory, "vm">): BackupOwners | undefined {
  if (typeof wanted !== "string") return (vm) => wanted(vm) && !inventory.vm(vm);
  return inventory.vm(wanted) ? undefined : wanted;
}
