// SPDX-License-Identifier: GPL-2.0-or-later
import { filesOutsideBackups } from "../../../domain_xml/unknown_files.ts";
import { readXml } from "../../../domain_xml/xml/read.ts";
import * as z from "zod";
import type { Inventory } from "../../../cluster/inventory/inventory.ts";
import { isDefect, logFailure } from "../../../diagnostics/defect.ts";
import { storableDefinition } from "../../../domain_xml/copies/cloud_instance.ts";
import { isEncrypted, layersOver, writtenDisks } from "../../../domain_xml/checks/disk_files.ts";
import { markChange, readMark } from "../../../domain_xml/marks.ts";
import type { BackupVerification, Extent, LatestBackup, LatestBackups } from "../../../model/api.gen.ts";
import {
  allowsPlainBackups,
  type BackedUpDisk,
  type Backup,
  BACKUP_CHAIN_MAX,
  BACKUP_NAME,
  BACKUP_PLAIN_FIELD,
  BACKUP_XML,
  type BackupLabels,
  type BackupOptions,
  backupRuleOf,
  describeDamage,
  isSkipped,
  omittedFilesText,
} from "../../../model/storage/backup.ts";
import { judgeBackup } from "../../../model/storage/backup_verdict.ts";
import { OFF } from "../../../model/cluster/desired_state.ts";
import { withoutIds } from "../../../model/definition/identity.ts";
import { DRY_RUN, type Mode } from "../../../model/dry_run.ts";
import { Runstate } from "../../../model/enums.ts";
import { errorDetail, isHung, VirtxError } from "../../../model/error.ts";
import { isUuid } from "../../../model/uuid.ts";
import { allDisks } from "../../../model/vm.ts";
import { onStorage } from "../../../posix/storage_error.ts";
import type { BackupObjects } from "./objects.ts";
import type { Clock } from "../../../std/clock.ts";
import { parseIfJson } from "../../../std/json.ts";
import type { BackupPlace, BackupStore, StoredBackup } from "../../../storage/backups/backup_store.ts";
import { oldestFirst } from "../../../storage/backups/catalog.ts";
import type { Urgency } from "../../../storage/backups/write_guard.ts";
import type { GuestDrive, GuestFiles } from "../../../storage/guest_files.ts";
import { toMiB } from "../../../storage/image.ts";
import type { Storage } from "../../../storage/host/storage.ts";
import { storedVmdef } from "../../../storage/stored_vmdef.ts";
import { Original, type OriginalOptions } from "../../../vm/changes/clones.ts";
import type { OperationControl } from "../../../vm/operations/operation_handle.ts";
import { isCollision } from "../../../vm/operations/collision.ts";
import { endGuestBackup, type GuestBackupPlan, type PlannedBackupDisk } from "./guest_backup.ts";
import { alsoAbortedBy } from "../../../std/notices.ts";
import { saveMachineState } from "../../../vm/changes/machine_state.ts";
import { beginLiveBackup, type BegunBackup, checkLiveBackup, endNativeBackup } from "./native_backup.ts";
import {
  beginStoppedBackup,
  planStoppedDisks,
  reserveStoppedBackup,
  withUnrecordedWrites,
} from "./stopped_backup.ts";
import { vmsOfJob } from "../../../scheduler/jobs/coverage.ts";
import { SpaceReservations } from "./reservation.ts";
import { type BackupOwners, type BackupPage, type BackupQuery, listPage } from "./listing.ts";
import type { BackupUseCases } from "./use_cases.ts";
import type { VmAssociations } from "../../../vm/associations/associations.ts";
import { beginReferences, ChainDiffers, compareWithDisks, isComparisonDue } from "./comparison.ts";
import type { Images } from "../../../storage/nbd/images.ts";
import {
  beginSnapshotBackup,
  planSnapshotBackup,
  reserveSnapshotBackup,
  type SnapshotBackupOptions,
  SnapshotFailed,
} from "./snapshot_backup.ts";
import { ChangeTracking } from "./change_tracking.ts";
import { BackupFolds } from "./folds.ts";
import { Restorability } from "./restorability.ts";
import type { BackupServices } from "./targets.ts";
import { diskBudget } from "../../../model/access/quota_error.ts";
import { allWarnings, mention, type Message, type MessageLike, msg, safe } from "../../../model/message.ts";
import { labelBackup } from "../../../storage/backups/labels.ts";
import type { RunningWork, VmQueue } from "../../../vm/queue/queue.ts";
import { unlessDisowned } from "../../../vm/queue/disowning.ts";
import { confirmRight } from "../../../access/waiting_change.ts";
import type { ClusterPlatform } from "../../../host/cluster_platform.ts";
import { lostRangesNotes } from "../model/restore/salvage_losses.ts";
import { salvagedBytes, salvagedExtents } from "../../../storage/backups/salvage.ts";

/**
 * Dependencies of {@link Backups}.
 * Fault points: `backup.` and `marked`, `tracked`, `referenced`, `begun`, `copied`, `finished`.
 */
export type BackupsOptions = OriginalOptions & SnapshotBackupOptions & {
  readonly storage: Pick<
    Storage,
    | "backups"
    | "disks"
    | "guestFileSessions"
    | "paths"
    | "pools"
    | "restoreAlerts"
    | "room"
    | "states"
    | "tpm"
    | "trash"
    | "variables"
  >;
  readonly store: BackupStore;
  readonly images: Images;
  readonly inventory: Inventory;
  readonly platform: Pick<ClusterPlatform, "offers">;
  readonly queue: VmQueue;
  readonly associations: Pick<VmAssociations, "toRecord">;
  readonly backupServices: BackupObjects & Pick<BackupServices, "slots">;
  readonly clock: Clock;
};

type Request = BackupOptions & Pick<GuestBackupPlan, "fullEvery" | "compareEvery"> & {
  /** A schedule that cannot fold makes shorter chains, because it can only delete a chain as a whole. */
  readonly chainMax?: number;
  readonly scheduled?: boolean;
  readonly job?: string | undefined;
  readonly bandwidthMiB?: number | undefined;
  readonly isOffsite?: boolean;
};

/** What the attempts at one backup share. */
interface Run {
  readonly running: RunningWork;
  readonly signal: AbortSignal;
  /** Whether one of them has tried to read from a temporary snapshot. */
  snapshot: "none" | "taken" | "failed";
}

/** `refusal` is why a restore would refuse its definition. */
type VerifiedBackup = Backup & { readonly refusal?: string | undefined };

/** What the definition of a VM says of a backup that has begun. */
const Mark = z.object({
  pool: z.string(),
  name: z.string().regex(BACKUP_NAME),
  id: z.string().refine(isUuid),
  previous: z.string().refine(isUuid).optional(),
  /** The pool of each disk, where it may be staged. */
  stages: z.array(z.string()).default([]),
  /** Earlier backups that failed in pools which still hang. */
  abandoned: z.array(z.object({ pool: z.string(), name: z.string().regex(BACKUP_NAME) })).default([]),
});

const VERB = "back up";

/** How much of a disk one list of extents covers. */
const WINDOW_BYTES = 16 * 2 ** 30;

/** The use cases for backups. */
export class Backups implements BackupUseCases {
  readonly folds: BackupFolds;
  readonly restorability: Restorability;
  readonly tracking: ChangeTracking;
  readonly #o: BackupsOptions;
  readonly #room: SpaceReservations;

  constructor(options: BackupsOptions) {
    this.#o = options;
    this.#room = new SpaceReservations({ store: options.store, room: options.storage.room });
    this.folds = new BackupFolds({ ...options, room: this.#room });
    this.restorability = new Restorability(options);
    this.tracking = new ChangeTracking({ ...options, outOfSight: (vm) => this.outOfSight(vm) });
  }

  async list(vm?: BackupOwners): Promise<readonly Backup[]> {
    return (await this.page({ vm })).items;
  }

  async page(query: BackupQuery): Promise<BackupPage> {
    return await onStorage(msg`Cannot list the backups`, () => listPage(this.#o.store, query));
  }

  async outOfSight(vm?: BackupOwners): Promise<readonly string[]> {
    const { store, inventory, monitor, backupServices } = this.#o;
    const entry = typeof vm === "string" ? inventory.vm(vm) : undefined;
    const hosts = entry ? [entry.host] : Array.from(inventory.hosts(), ({ uuid }) => uuid);
    const isElsewhere = hosts.some((host) => host !== monitor.uuid);
    const jobs = [...backupServices.backupJobs.cached.values()].filter((job) =>
      !entry || vmsOfJob(inventory, job, entry.host).some(({ uuid }) => uuid === entry.uuid)
    );
    const rules = [...jobs, backupRuleOf(entry?.custom ?? []) ?? []].flat();
    return await onStorage(
      msg`Cannot list the backups`,
      () => store.outOfSight(rules.map(({ pool }) => ({ pool, isElsewhere }))),
    );
  }

  async latest(vms: readonly string[]): Promise<LatestBackups> {
    const { store } = this.#o;
    return await onStorage(msg`Cannot list the backups`, async () => {
      const { answering, hung: missing } = await store.probe(), items: LatestBackup[] = [];
      for (const vm of vms) {
        const manifest = await this.latestManifest(vm, answering);
        const vmdef = storedVmdef(manifest?.vmdef);
        const lacksDisks = manifest && vmdef &&
          judgeBackup({ vmdef, disks: manifest.disks }).omitted.length > 0;
        const isPartial = lacksDisks || manifest?.omittedFiles !== undefined;
        items.push({ vm, taken: manifest?.taken ?? 0, ...isPartial && { partial: true } });
      }
      return { items, missing: [...new Set([...missing, ...await this.outOfSight()])] };
    });
  }

  /** That of a VM's latest backup in these pools. Default: all that answer. */
  async latestManifest(vm: string, pools?: readonly string[]): Promise<StoredBackup["manifest"] | undefined> {
    const { store, clock } = this.#o;
    const searched = pools ?? (await store.probe()).answering;
    const found = await Promise.all(searched.map((pool) => store.latest(vm, pool, clock())));
    return oldestFirst(found.flatMap((one) => one ?? [])).at(-1)?.manifest;
  }

  async take(uuid: string, request: Request, control?: OperationControl): Promise<Backup> {
    const { vms, work, store, log } = this.#o;
    const what = vms.what(uuid, "back up");
    const options = { kind: "backup", deadlineMs: 1_000 * request.deadline } as const;
    const backup = await work.queued(uuid, "back up", options, async (running) => {
      const signal = alsoAbortedBy(control?.signal, running.signal, work.closing);
      const run: Run = { running, signal, snapshot: "none" };
      try {
        const copy = store.writes.withUrgency(
          () => signal.aborted,
          () => this.#copyOrRepeat(uuid, request, run, control),
        );
        return await unlessDisowned(copy, signal, msg`Cannot ${what}`);
      } finally {
        await this.#room.release(uuid);
        await this.#end(uuid, run).catch((error) =>
          logFailure(log, "warn", "cannot tidy up after a backup yet", error, { vm: uuid })
        );
      }
    });
    const { pool, name } = backup;
    log.info("VM backed up", { vm: uuid, pool, name });
    // Nobody waits for a scheduled backup, so that one looks for missing files in all older ones.
    const isScheduled = request.scheduled || request.job !== undefined;
    const reviewed = isScheduled
      ? await store.review(uuid, pool)
      : await store.reviewSome(uuid, pool, [backup]);
    const made = reviewed.find((one) => one.name === name);
    if (made === undefined) {
      throw new VirtxError("conflict", msg`Cannot ${what}: the backup was deleted at once`);
    }
    return made;
  }

  /** The first half of {@link take}, with a plan that holds no room. @returns its warnings */
  async checkTake(uuid: string, request: BackupOptions): Promise<Message | undefined> {
    const { hypervisor, vms, work } = this.#o;
    work.requireFree(uuid, "backup", vms.what(uuid, VERB));
    const original = await hypervisor.isActive(uuid)
      ? undefined
      : await Original.read(this.#o, uuid, VERB, true);
    const warnings: MessageLike[] = [];
    const control = { warn: (text: MessageLike): void => void warnings.push(text) };
    await this.#underLock(uuid, original, DRY_RUN, async () => {
      const plan: GuestBackupPlan = {
        ...await this.#plan(uuid, request, original, control),
        requireRoom: (mib, pool) => this.#room.require(uuid, mib, pool),
      };
      findOmittedFiles(await hypervisor.definition(uuid), control);
      if (original) return await reserveStoppedBackup(plan, await planStoppedDisks(this.#o, plan, original));
      const disks = await planSnapshotBackup(this.#o, plan, control);
      await (disks ? reserveSnapshotBackup(plan, disks) : checkLiveBackup(this.#o, plan, control));
    });
    return allWarnings(warnings);
  }

  /** Runs a step of a backup, if its VM is still here and in the state in which it began. */
  #underLock<T>(
    uuid: string,
    original: Original | undefined,
    options: Mode & { readonly signal?: AbortSignal },
    task: () => Promise<T>,
  ): Promise<T> {
    const { vms, work, holders, store, queue } = this.#o;
    const { signal } = options;
    const cannot = msg`Cannot ${vms.what(uuid, VERB)}`;
    const urgency: Urgency = (isPoolStalled) => signal?.aborted || queue.isAwaited(uuid) && isPoolStalled();
    return work.onStorage(uuid, VERB, async () => {
      // A backup that was disowned may come here at any time.
      if (signal?.aborted) throw VirtxError.wrap(signal.reason, cannot);
      await vms.require(uuid, VERB, original ? OFF : [Runstate.running]);
      await holders.require(uuid, VERB, options);
      return await onStorage(cannot, () => store.writes.withUrgency(urgency, task));
    }, options);
  }

  /**
   * Ends what the mark of a backup stands for, and removes it. Needs the VM's lock. May be repeated.
   * @param abandoned collects what is left in hung pools, for the next mark. Without it, they are an error
   */
  async close(uuid: string, abandoned?: Pick<BackupPlace, "pool" | "name">[]): Promise<void> {
    const { hypervisor, store, vms } = this.#o;
    const text = readMark(
      await hypervisor.definitionWithSecrets(uuid).catch(() => vms.find(uuid, "get").xml),
      "backup",
    );
    if (text === undefined) return;
    const mark = Mark.safeParse(parseIfJson(text)).data;
    if (mark !== undefined) {
      // If the pool hangs, the worst outcome of a wrong guess is that the next backup is full.
      const { answering } = await store.probe([mark.pool]);
      const isReadable = answering.length > 0 && store.pools.includes(mark.pool);
      const made = isReadable ? await store.read({ vm: uuid, pool: mark.pool, name: mark.name }) : undefined;
      const isComplete = made?.manifest.id === mark.id;
      await endGuestBackup(this.#o, uuid, mark, isComplete);
      const obsolete = isComplete ? mark.previous : mark.id;
      if (obsolete) await this.tracking.release(uuid, obsolete);
      if (isComplete) this.tracking.remember(uuid, mark.id);
      await store.discardStages({ vm: uuid, pool: mark.pool }, mark.stages);
      for (const { pool, name } of [mark, ...mark.abandoned]) {
        await this.#discard({ vm: uuid, pool, name }).catch((error) => {
          if (!abandoned || !isHung(error) && !isCollision(error)) throw error;
          abandoned.push({ pool, name });
        });
      }
      await endNativeBackup(this.#o, uuid, mark.pool, isComplete ? mark.id : mark.previous);
      if (abandoned?.length) return;
    }
    await hypervisor.setMetadata(uuid, markChange("backup", undefined));
    await vms.refresh(uuid);
  }

  /** The VM's lock is held meanwhile. The mark makes the recovery repeat it, so nobody has to wait for it. */
  #discard(place: BackupPlace): Promise<void> {
    const { store, queue } = this.#o;
    const urgency: Urgency = (isPoolStalled) => queue.isAwaited(place.vm) || isPoolStalled();
    return store.writes.withUrgency(urgency, () => store.discard(place));
  }

  async delete(vm: string, name: string, mode: Mode = {}): Promise<void> {
    const { store, log } = this.#o;
    const remove = async (): Promise<void> => await store.delete(await store.find(vm, name), mode);
    await this.#prune(vm, msg`delete backup ${name} of`, remove);
    if (!mode.isDryRun) log.info("backup deleted", { vm, name });
  }

  async label(vm: string, name: string, labels: BackupLabels, mode: Mode = {}): Promise<void> {
    const { store, vms, log } = this.#o;
    await onStorage(msg`Cannot ${vms.what(vm, msg`update backup ${name} of`)}`, async () => {
      await store.find(vm, name);
      for (const pool of mode.isDryRun ? [] : store.pools) {
        const copy = await store.read({ vm, pool, name });
        if (copy && !copy.isExpired) await labelBackup(store, copy, labels);
      }
    });
    if (!mode.isDryRun) log.info("backup updated", { vm, name, protected: labels.protected });
  }

  async fold(vm: string, name: string, control?: OperationControl, mode: Mode = {}): Promise<void> {
    const { log } = this.#o;
    await this.#prune(vm, msg`fold backup ${name} of`, () => this.folds.foldAway(vm, name, control, mode));
    if (!mode.isDryRun) log.info("backup deleted", { vm, name });
  }

  /** A backup that is being taken may build on the one that goes. */
  async #prune(vm: string, verb: MessageLike, task: () => Promise<void>): Promise<void> {
    const { vms, work } = this.#o;
    await work.queued(vm, verb, { kind: "prune" }, () => {
      confirmRight();
      return onStorage(msg`Cannot ${vms.what(vm, verb)}`, task);
    });
  }

  async verify(vm: string, name?: string, control?: OperationControl): Promise<BackupVerification> {
    const chosen = await this.checkVerify(vm, name);
    const all = await onStorage(
      msg`Cannot ${this.#o.vms.what(vm, "verify the backups of")}`,
      () => this.scrub(vm, chosen, control, "reviewSome"),
    );
    const results = all.filter((one) =>
      chosen.some(({ pool, name }) => pool === one.pool && name === one.name)
    );
    if (results.some(({ flaw }) => flaw !== "")) {
      throw new VirtxError("conflict", msg`Verification failed: ${safe(describeDamage(all))}`);
    }
    for (const doubt of new Set(results.flatMap(({ doubt }) => doubt ?? []))) control?.warn(doubt);
    const names = (has: boolean) =>
      results.filter(({ checksums }) => checksums === has).map(({ name }) => name);
    const unrestorable = results.flatMap(({ name, refusal }) => refusal ? { name, reason: refusal } : []);
    for (const [reason, all] of Map.groupBy(unrestorable, ({ reason }) => reason)) {
      control?.warn(msg`${safe(all.map(({ name }) => name).join(", "))} would not restore: ${reason}`);
    }
    return { verified: names(true), unchecked: names(false), unrestorable };
  }

  async checkVerify(vm: string, name?: string): Promise<readonly BackupPlace[]> {
    const { store, vms } = this.#o;
    return await onStorage(msg`Cannot ${vms.what(vm, "verify the backups of")}`, async () => {
      const chosen = name === undefined ? await store.list(vm) : [await store.find(vm, name)];
      if (chosen.length === 0) throw new VirtxError("no_such_backup", msg`it has none`);
      return chosen;
    });
  }

  /**
   * Verifies backups and their bases, each file once, and that their definitions would restore.
   * @param review decides which backups of the VM in their pools are returned: by default all
   * @param trustedMs skips the backups that were verified within this time
   */
  async scrub(
    vm: string,
    chosen: readonly BackupPlace[],
    control?: OperationControl,
    review: "review" | "reviewSome" = "review",
    trustedMs: number = 0,
  ): Promise<readonly VerifiedBackup[]> {
    const { store, work, clock } = this.#o, results: VerifiedBackup[] = [];
    const signal = alsoAbortedBy(control?.signal, work.closing);
    let done = 0, total = 0;
    control?.follow(() => ({ done: toMiB(done), total: toMiB(total), rate: 0, timeleft: 0 }));
    for (const [pool, places] of Map.groupBy(chosen, ({ pool }) => pool)) {
      const names = new Set(places.map(({ name }) => name)), needed: StoredBackup[] = [];
      for (const entry of (await store.history(vm, pool)).toReversed()) {
        const backup = names.has(entry.name) ? await entry.read() : undefined;
        if (backup === undefined) continue;
        for (const { parent } of backup.manifest.disks) if (parent) names.add(parent.name);
        if (trustedMs > 0 && Math.abs(clock() - await store.verifiedAt(backup)) < trustedMs) continue;
        needed.unshift(backup);
        for (const { length } of Object.values(backup.manifest.checksums ?? {})) total += length;
      }
      const fresh = await store.verify(needed, clock(), { signal, onRead: (bytes) => done += bytes });
      const reviewed = await store[review](vm, pool, fresh);
      const asked = reviewed.filter(({ name }) => places.some((place) => place.name === name));
      const refusals = await this.restorability.review(vm, pool, asked);
      results.push(...reviewed.map((backup) => ({ ...backup, refusal: refusals.get(backup.name) })));
    }
    return results;
  }

  async extents(disk: BackedUpDisk, offset: number, since?: string) {
    return await this.#withDisk(disk, async (backup, { path, bytes }) => {
      const length = Math.max(0, Math.min(WINDOW_BYTES, bytes - offset));
      const { store } = this.#o;
      const found = disk.salvage
        ? await salvagedExtents(store.tree.files, await store.remains(backup, path), { offset, length })
        : { items: await store.extents(backup, path, { offset, length }, since) };
      return { ...found, ...offset + length < bytes && { next: offset + length } };
    });
  }

  async read(disk: BackedUpDisk, { offset, length }: Extent) {
    return await this.#withDisk(disk, async (backup, { path, bytes: size }) => {
      const range = { offset, length: Math.min(length, size - offset) };
      if (range.length <= 0) throw new VirtxError("invalid", msg`the disk has only ${size} bytes`);
      const { store } = this.#o;
      if (!disk.salvage) return { bytes: await store.bytes(backup, path, range), size };
      return { ...await salvagedBytes(store.tree.files, await store.remains(backup, path), range), size };
    });
  }

  async salvage(
    { vm, name, includes = [] }: Pick<Backup, "vm" | "name" | "includes">,
    paths: readonly string[],
    signal: AbortSignal,
  ): Promise<AsyncDisposable & { readonly losses: readonly string[] }> {
    const { store, vms, work } = this.#o;
    return await onStorage(msg`Cannot ${vms.what(vm, msg`salvage backup ${name} of`)}`, async () => {
      const backup = await store.find(vm, name);
      const losses: string[] = [];
      for (const file of includes) {
        if (!await store.readState(backup, file, { salvage: true })) {
          losses.push(`${file} of the backup is lost`);
        }
      }
      const salvage = await store.salvage(backup, paths, alsoAbortedBy(signal, work.closing));
      for (const [path, lost] of salvage.lost) losses.push(...lostRangesNotes(path, lost));
      return Object.assign(salvage, { losses });
    });
  }

  async browse(
    vm: string,
    name: string,
    filesystem: string | undefined,
    signal: AbortSignal,
  ): Promise<GuestFiles> {
    const { store, storage, work } = this.#o;
    const backup = await store.find(vm, name);
    await using held = new AsyncDisposableStack();
    held.use(await store.hold(backup));
    const drives: GuestDrive[] = [];
    for (const { path } of backup.manifest.disks) {
      const [file] = await store.images(backup, path);
      if (file !== undefined) drives.push({ file });
    }
    const sessions = await storage.guestFileSessions();
    return await sessions.open(drives, filesystem, held, alsoAbortedBy(signal, work.closing));
  }

  async readState(vm: string, name: string, file: string): Promise<Uint8Array<ArrayBuffer>> {
    const { store, vms } = this.#o;
    return await onStorage(msg`Cannot ${vms.what(vm, msg`read backup ${name} of`)}`, async () => {
      const content = await store.readState(await store.find(vm, name), file);
      if (content === undefined) throw new VirtxError("not_found", msg`it has no ${safe(file)}`);
      return content;
    });
  }

  /** Whether a VM is off, and neither its disks nor its settings have changed since a backup. */
  async isUnchangedSince({ vm, manifest }: StoredBackup): Promise<boolean> {
    if (manifest.checksums?.[BACKUP_XML] === undefined) return false; // it lacks the TPM state, too
    if (manifest.stamp === undefined || await this.#o.hypervisor.isActive(vm)) return false;
    const { stamp, xml } = await Original.read(this.#o, vm, "back up");
    const def = storableDefinition(xml);
    const saved = JSON.stringify(manifest.vmdef);
    return stamp === manifest.stamp && [def, withoutIds(def)].some((one) => JSON.stringify(one) === saved);
  }

  async #withDisk<T>(
    { vm, name, disk }: BackedUpDisk,
    task: (backup: StoredBackup, disk: PlannedBackupDisk) => Promise<T>,
  ): Promise<T> {
    return await onStorage(msg`Cannot ${this.#o.vms.what(vm, msg`read backup ${name} of`)}`, async () => {
      const backup = await this.#o.store.find(vm, name);
      const found = backup.manifest.disks[disk];
      if (found === undefined) throw new VirtxError("invalid", msg`it has no disk ${disk}`);
      return await task(backup, found);
    });
  }

  async #end(uuid: string, run: Run): Promise<void> {
    await lockDisks(run);
    await this.close(uuid);
  }

  /**
   * The merge is part of each attempt, or the next one would add its own layer. It comes before all cleanups
   * in the backup's pool, which may hang.
   */
  async #merge(uuid: string, { snapshot, running }: Run, control?: OperationControl): Promise<void> {
    if (snapshot !== "taken") return;
    await this.#room.release(uuid);
    await (await this.#o.temporarySnapshots()).remove(uuid, running, { control, isQueued: true });
  }

  /** Begins again if the increments differ from their disk, or if no snapshot can be read. */
  async #copyOrRepeat(
    uuid: string,
    request: Request,
    run: Run,
    control?: OperationControl,
  ): Promise<StoredBackup> {
    const { log } = this.#o;
    try {
      await using ending = new AsyncDisposableStack();
      ending.defer(() => this.#merge(uuid, run, control));
      return await this.#copy(uuid, request, run, control);
    } catch (error) {
      if (run.signal.aborted) throw error;
      const { cause } = Object(error);
      if (cause instanceof ChainDiffers) {
        log.warn("backups differ from their disk", { vm: uuid, reason: cause.message });
        control?.warn(msg`${errorDetail(cause)}, so it was copied in full`);
        await lockDisks(run);
        if (run.signal.aborted) throw VirtxError.wrap(run.signal.reason, errorDetail(cause));
        run.running.changeKind("backup");
        return await this.#copyOrRepeat(uuid, { ...request, compareEvery: undefined }, run, control);
      }
      if (!(cause instanceof SnapshotFailed)) throw error;
      log.warn("cannot back a VM up from a snapshot", { vm: uuid, reason: cause.message });
      control?.warn(errorDetail(cause));
      run.snapshot = "failed";
      run.running.changeKind("backup");
      return await this.#copyOrRepeat(uuid, request, run, control);
    }
  }

  async #copy(uuid: string, request: Request, run: Run, control?: OperationControl): Promise<StoredBackup> {
    const { signal } = run;
    const { hypervisor, storage, store, vms, clock, fault } = this.#o;
    const cannot = msg`Cannot ${vms.what(uuid, VERB)}`;
    const original = await hypervisor.isActive(uuid) ? undefined : await Original.read(this.#o, uuid, VERB);
    const underLock = <T>(task: () => Promise<T>): Promise<T> =>
      this.#underLock(uuid, original, { signal }, task);
    const begin = async (plan: GuestBackupPlan, start = () => beginLiveBackup(this.#o, plan, control)) => {
      // A guest has a CPU of its host in the place of host-model. A temporary snapshot must not be saved.
      const xml = await hypervisor.definition(uuid);
      const begun = await start();
      await saveMachineState(storage, plan.place, xml, original === undefined, control);
      return { begun, xml };
    };
    const { plan, references, started } = await underLock(async () => {
      const plan = {
        ...await this.#planAndMark(uuid, request, original, control),
        // The cleanup of a backup that was disowned has the VM's lock, and has to keep it.
        onJobEnded: () => void (signal.aborted || run.running.changeKind("backup-store")),
      };
      if (original) return { plan };
      const disks = run.snapshot === "failed" ? undefined : await planSnapshotBackup(this.#o, plan, control);
      if (disks) {
        run.snapshot = "taken";
        return {
          plan,
          started: await begin(plan, () => beginSnapshotBackup(this.#o, plan, disks, run, control)),
        };
      }
      const references = await beginReferences(this.#o, plan, control);
      return { plan, references, started: references ? undefined : await begin(plan) };
    });
    const { id, place } = plan;
    if (references) {
      await onStorage(cannot, () => this.#room.watching(place, references.ended, signal));
      await fault?.("backup.referenced");
    }
    const stopped = original && await onStorage(cannot, async () => {
      const disks = await planStoppedDisks(this.#o, plan, original);
      return await withUnrecordedWrites(this.#o, plan, disks, signal);
    });
    const { begun, xml } = started ?? await underLock(async () => {
      if (stopped) {
        return await begin(plan, () => beginStoppedBackup(this.#o, plan, original, stopped, control));
      }
      const live = await hypervisor.liveXml(uuid);
      if (String(writtenDisks(live)) !== String(writtenDisks(plan.live))) {
        throw new VirtxError("conflict", msg`its disks have changed meanwhile`);
      }
      return await begin({ ...plan, live });
    });
    const taken = clock();
    const complete = async (signal: AbortSignal): Promise<StoredBackup> => {
      const { consistency } = begun;
      const vmdef = storableDefinition(xml);
      const compared = await compareWithDisks(this.#o, plan, begun, references?.copies ?? [], signal);
      await begun.requireUnchanged?.();
      const disks = compared.map((disk) => ({
        ...disk,
        id: allDisks(vmdef).find(({ path }) => path === disk.path)?.id,
      }));
      const manifest = { id, taken, consistency, scheduled: request.scheduled ?? false, vmdef, disks };
      const associations = await this.#o.associations.toRecord({ uuid, def: vmdef }, "restore", "cached");
      const omittedFiles = findOmittedFiles(xml, control);
      return await store.finish(
        place,
        {
          ...manifest,
          ...associations?.length && { associations },
          ...omittedFiles.length > 0 && { omittedFiles },
          follows: place.follows,
          job: request.job,
          ...request.quota !== undefined && { charged: { host: this.#o.monitor.uuid } },
          stamp: original?.stamp,
          ...wasOnceFull(manifest, plan.previous) && { releasesBases: true },
        },
        signal,
      );
    };
    return await onStorage(cannot, async () => {
      await fault?.("backup.begun");
      const { signal = run.signal, watch } = begun;
      await this.#room.watching(place, begun.ended, signal, watch);
      await fault?.("backup.copied");
      const backup = await (watch ? this.#room.watching(place, complete, signal, watch) : complete(signal));
      await fault?.("backup.finished");
      return backup;
    });
  }

  /** Ends an earlier backup, and records this one in the VM's definition. Needs the VM's lock. */
  async #planAndMark(
    uuid: string,
    request: Request,
    original: Original | undefined,
    control?: OperationControl,
  ): Promise<GuestBackupPlan> {
    const { hypervisor, store, vms, fault } = this.#o;
    const abandoned: Pick<BackupPlace, "pool" | "name">[] = [];
    await this.close(uuid, abandoned);
    const plan = await this.#plan(uuid, request, original, control);
    const { id, place, paths, previous } = plan;
    const stages = original ? [] : paths.map((path) => store.poolOf(path));
    // The copies for a comparison have stages of their own.
    if (paths.some((path) => isComparisonDue(plan, path))) stages.push(...stages);
    const mark = {
      pool: place.pool,
      name: place.name,
      id,
      stages,
      abandoned,
      previous: previous?.manifest.id,
    };
    await hypervisor.setMetadata(uuid, markChange("backup", JSON.stringify(mark)));
    await vms.refresh(uuid);
    await fault?.("backup.marked");
    return plan;
  }

  /** Changes nothing, so a dry run uses it too. */
  async #plan(
    uuid: string,
    request: Request,
    original: Original | undefined,
    control?: Pick<OperationControl, "warn">,
  ): Promise<GuestBackupPlan> {
    const { hypervisor, store, backupServices, clock } = this.#o;
    const id = crypto.randomUUID();
    const live = original?.xml ?? await hypervisor.liveXml(uuid);
    const paths = await this.#chosenDisks(uuid, live, request, control);
    const earlier = await store.history(uuid, request.pool);
    const previous = await earlier.at(-1)?.read();
    const place = await store.plan(uuid, request.pool, clock(), earlier);
    if (request.quota !== undefined) await this.#requireMeasurable(place.pool);
    const defined = allDisks(storableDefinition(await hypervisor.definition(uuid)));
    const ids = new Map(defined.map(({ path, id }) => [path, id]));
    return {
      ...request,
      place,
      id,
      live,
      paths,
      previous,
      ids,
      chainMax: Math.min(request.chainMax ?? Infinity, BACKUP_CHAIN_MAX),
      isScheduled: request.scheduled || request.job !== undefined,
      isOffsite: request.isOffsite ?? backupServices.backupTargets.cached.size > 0,
      requireRoom: (mib, pool) => this.#room.reserve(place, mib, pool),
      requireLeft: (mib, pool) => this.#room.requireLeft(mib, pool),
      charge: diskBudget(request.quota),
      dataMiB: (disk) => this.#dataMiB(live, disk),
    };
  }

  /** Any host checks quotas, so all must see the backups that count. */
  async #requireMeasurable(pool: string): Promise<void> {
    const isElsewhere = [...this.#o.inventory.hosts()].length > 1;
    if (!(await this.#o.store.outOfSight([{ pool, isElsewhere }])).includes(pool)) return;
    throw new VirtxError(
      "limit_exceeded",
      msg`backups under a disk quota need a shared pool, and ${mention.pool(pool)} is local`,
    );
  }

  /** The disks that a backup copies. Every kind of backup, and its dry run, gets them from here. */
  async #chosenDisks(
    uuid: string,
    xml: string,
    { exclude, scheduled, job }: Request,
    control?: Pick<OperationControl, "warn">,
  ): Promise<readonly string[]> {
    // A guest's XML has the settings of its start.
    const definition = await this.#o.hypervisor.definition(uuid);
    const all = writtenDisks(xml);
    const unknown = exclude.find((path) => !all.includes(path));
    if (unknown !== undefined) throw new VirtxError("invalid", msg`it has no disk "${unknown}" to leave out`);
    const skipped = allDisks(storableDefinition(definition)).filter(isSkipped).map(({ path }) => path);
    const paths = all.filter((path) => !exclude.includes(path) && !skipped.includes(path));
    if (paths.length === 0) {
      const why = skipped.length > 0 ? msg`; skip-backup leaves out ${safe(skipped.join(" and "))}` : "";
      throw new VirtxError("conflict", msg`the backup would have no disk${why}`);
    }
    // A schedule would repeat it with each run; `backup job uncovered` lists those disks.
    for (const path of scheduled || job ? [] : skipped.filter((path) => !exclude.includes(path))) {
      control?.warn(msg`disk "${path}" is left out: it has skip-backup`);
    }
    for (const path of paths.filter((path) => isEncrypted(xml, path))) {
      const risk = msg`disk "${path}" is encrypted, but its backup is not`;
      if (!allowsPlainBackups(this.#o.monitor.domain(uuid)?.summary.custom ?? [])) {
        const accept = msg`[virtx vm update --custom ${safe(BACKUP_PLAIN_FIELD)}=yes]`;
        const choice =
          msg`leave it out (--exclude, or skip-backup=yes on the disk), or accept that for the running
            guest with ${accept}`;
        throw new VirtxError("conflict", msg`${risk}; ${choice}`);
      }
      control?.warn(risk);
    }
    return paths;
  }

  /** A LUN counts with all of its size, and so does an image that cannot be measured. */
  async #dataMiB(live: string, { path, bytes }: PlannedBackupDisk): Promise<number> {
    const content = await this.#o.storage.layers.content([...layersOver(live, path), path]).catch((error) => {
      if (isDefect(error)) throw error;
    });
    return content?.physicalMiB ?? toMiB(bytes);
  }
}

/** The files of a VM that no backup has. Warns if there are any. */
function findOmittedFiles(
  xml: string,
  control?: Pick<OperationControl, "warn">,
): ReturnType<typeof filesOutsideBackups> {
  const files = filesOutsideBackups(readXml(xml, "domain"));
  if (files.length > 0) control?.warn(msg`the backup is partial: it lacks ${safe(omittedFilesText(files))}`);
  return files;
}

/** Takes the VM's lock for the backup, once no replication cycle has libvirt's backup job. */
function lockDisks({ running }: Run): Promise<void> {
  return running.requeue("snapshot");
}

/** Whether it is an increment that versions up to 0.5 would have made in full. */
function wasOnceFull(
  { consistency, disks }: Pick<BegunBackup, "consistency" | "disks">,
  previous: StoredBackup | undefined,
): boolean {
  const increments = disks.filter(({ parent }) => parent);
  if (previous === undefined || increments.length === 0) return false;
  if (consistency === "off" || previous.manifest.consistency === "off") return true;
  return increments.every(({ path, parent, bytes }) =>
    previous.manifest.disks.find((disk) => disk.path === (parent?.path ?? path))?.bytes !== bytes
  );
}
