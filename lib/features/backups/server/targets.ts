// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { isDefect, logFailure, unlessDefect } from "../../../diagnostics/defect.ts";
import type { Health } from "../../../diagnostics/health.ts";
import type { Logger } from "../../../diagnostics/log.ts";
import type { Mode } from "../../../model/dry_run.ts";
import { errorDetail, errorMessage, ignoring, orFailure, VirtxError } from "../../../model/error.ts";
import { countByWriter, isWrittenBy, writerOf } from "../model/offsite_writers.ts";
import { TARGET_SECRET } from "../../../model/access/secret.ts";
import {
  allWarnings,
  mention,
  messageAt,
  type MessageLike,
  msg,
  safe,
  withFields,
} from "../../../model/message.ts";
import { installCommand } from "../../../posix/distribution.ts";
import { onStorage } from "../../../posix/storage_error.ts";
import { unlessMissing } from "../../../posix/unless_missing.ts";
import type { BackupObjects } from "./objects.ts";
import { TrustExpiry } from "../../../pki/trust_expiry.ts";
import type { HeldSlot, SlotState, WorkSlots } from "../../../registry/work_slots.ts";
import type { ClusterSecrets } from "../../../secrets/cluster_secrets.ts";
import type { SecretService } from "../../../secrets/secret_service.ts";
import { logSetback } from "../../../scheduler/jobs/retries.ts";
import { byName } from "../../../std/by_name.ts";
import type { Clock } from "../../../std/clock.ts";
import { parseIfJson } from "../../../std/json.ts";
import { KeyedMutex } from "../../../std/mutex.ts";
import { alsoAbortedBy } from "../../../std/notices.ts";
import {
  busyIfLocked,
  RESTIC,
  Restic,
  ResticError,
  type ResticOptions,
  unreadable,
} from "./restic/restic.ts";
import type { BackupStore } from "../../../storage/backups/backup_store.ts";
import { type ClusterIdentity, Ownership } from "./restic/ownership.ts";
import {
  type BackupSnapshot,
  expiredSnapshots,
  forgetSnapshots,
  listSnapshots,
  type Snapshots,
} from "./restic/snapshots.ts";
import {
  type StoredTarget,
  StoredTargetSchema,
  type TargetLogin,
  TargetLoginSchema,
  type TargetSettings,
} from "../schema/targets.ts";
import type { Track } from "./plans.ts";
import { resticAccess } from "./restic/login.ts";
import { TargetLocks } from "./target_locks.ts";
import { MessageFieldsSchema } from "../../../wire/message_fields.ts";

const DAY_MS = 86_400_000, RETRY_MS = 3_600_000, CONNECT_MS = 120_000;
/** A host without restic's cache downloads every snapshot's record. */
const LIST_MS = 900_000;
const DEFAULTS = { keep: {}, timezone: "UTC", bandwidth: 0, appendonly: false, verifydays: 30 } as const;

/** What the maintenance of a target leaves in its slot. */
const NoteSchema = z.object({
  /** When all of it last succeeded, and when a check did. */
  maintained: z.number(),
  checked: z.number(),
  /** Counts the checks that passed. It chooses the part of the data to read, so damage is found again. */
  round: z.number(),
  error: z.string(),
  error_fields: MessageFieldsSchema,
  /** Set while damage that a check of all data has found is not repaired. */
  all: z.boolean().optional(),
  /** The snapshots that retention has left alone, as they are not this cluster's. In words. */
  others: z.string().optional(),
}).catch({ maintained: 0, checked: 0, round: 0, error: "" });

/** What jobs and targets need of the cluster. */
export interface BackupServices extends BackupObjects {
  readonly slots: WorkSlots;
  readonly identity: () => Promise<ClusterIdentity>;
  /** Both are undefined unless the cluster is secured. */
  readonly secrets: {
    readonly stored: Pick<ClusterSecrets, "refresh" | "reveal"> | undefined;
    readonly service: Pick<SecretService, "set" | "delete"> | undefined;
  };
  readonly restic: Omit<ResticOptions, "login" | "signal">;
}

export interface TargetsOptions extends BackupServices {
  readonly store: BackupStore;
  readonly closing: AbortSignal;
  readonly clock: Clock;
  readonly log: Logger;
  readonly health?: Health | undefined;
}

/** With `asOf`, in UTC milliseconds, a repository is read as it was then. */
export interface AsOf {
  readonly asOf?: number | undefined;
}

interface ListedTarget extends StoredTarget {
  readonly checked: number;
  readonly lockeduntil: number;
  readonly problem: string;
}

interface Maintenance {
  /** Read all data, not only the day's part. */
  readonly all: boolean;
  /** Then apply retention, and free the space. */
  readonly prune: boolean;
}

/** The cluster's restic repositories: their credentials, checks and retention. */
export class Targets {
  readonly locks: TargetLocks;
  readonly #o: TargetsOptions;
  readonly #ownership: Ownership;
  readonly #reported = new Set<string>();
  readonly #certificates: TrustExpiry;
  /** By target, what its login trusted when it could last be read. */
  #trusted: ReadonlyMap<string, string> = new Map();
  /** By target. */
  readonly #polls = new KeyedMutex();
  /** When to look next whether a repository's snapshots of older versions are recorded. */
  readonly #claimAt = new Map<string, number>();

  constructor(options: TargetsOptions) {
    this.#o = options;
    this.#certificates = new TrustExpiry(options.health, options.clock);
    this.#ownership = new Ownership(options.store, options.identity);
    this.locks = new TargetLocks({ ...options, loginOf: (target) => this.#loginOf(target) });
  }

  async list(): Promise<readonly ListedTarget[]> {
    const { backupTargets, slots } = this.#o;
    return await Promise.all(
      [...(await backupTargets.all()).values()].sort(byName).map(async (target) => {
        const note = NoteSchema.parse((await slots.read(slotOf(target))).note);
        const lock = await this.locks.statusOf(target);
        const problem = note.error ? messageAt(note, "error") : lock.error;
        return {
          ...target,
          checked: note.checked,
          lockeduntil: lock.until,
          ...withFields("problem", problem),
        };
      }),
    );
  }

  /** Opens or creates a repository, and stores its login. An existing target keeps its other settings. */
  async add(
    name: string,
    login: TargetLogin,
    settings: TargetSettings,
    by: string,
    { asOf, ...mode }: Mode & AsOf = {},
  ): Promise<{ readonly created: boolean; readonly warning?: MessageLike | undefined }> {
    const { backupTargets, secrets: { service }, slots, clock } = this.#o;
    return await onStorage(msg`Cannot add backup target "${name}"`, async () => {
      if (!service) throw unsecured();
      const store = (mode: Mode) => service.set(TARGET_SECRET + name, {}, JSON.stringify(login), by, mode);
      await store({ isDryRun: true });
      resticAccess(login, ""); // no request is sent with a login that restic would not get
      const signal = AbortSignal.timeout(CONNECT_MS);
      const all = await backupTargets.all();
      if (settings.lockdays) await this.locks.require(login, settings.lockdays, signal);
      const restic = await this.#restic(login, signal, asOf);
      const found = await repositoryId(restic).catch((error) => {
        if (!(error instanceof ResticError && error.why === "missing") || asOf !== undefined) throw error;
      });
      if (!found) await this.locks.requireUnused(login, signal);
      // The cluster may have the only copy of the old password.
      if (all.has(name) && all.get(name)?.id !== found) {
        throw new VirtxError("conflict", msg`it exists with another repository; remove it first`);
      }
      const twin = all.values().find((other) => other.id === found && other.name !== name);
      if (twin) throw new VirtxError("conflict", msg`that repository is already target "${twin.name}"`);
      if (mode.isDryRun) return { created: !found };
      if (!found) await restic.run(["init"]);
      const id = found ?? await repositoryId(restic);
      // A new repository has no uploads of older versions to claim.
      if (!found) await this.#ownership.adopt(id, []);
      const stored = await store({});
      // The first maintenance can wait a day. It would lock the repository during a recovery.
      await using slot = await slots.take(slotOf({ id }), ({ note }) => note === undefined);
      if (slot) slot.note = { ...NoteSchema.parse({}), maintained: clock() };
      await backupTargets.change(
        name,
        (now) => ({ ...DEFAULTS, ...now, ...settings, name, url: login.url, id }) as StoredTarget,
        mode,
      );
      await this.locks.watch(await this.find(name));
      const others = found ? await this.#othersWarning(name, asOf) : undefined;
      return { created: !found, warning: allWarnings([stored, others]) };
    });
  }

  /** Changes settings. Omitted fields keep their values, also within `keep`. */
  /** Returns the target as it was. */
  async set(name: string, settings: TargetSettings, mode: Mode = {}): Promise<StoredTarget | undefined> {
    const { backupTargets } = this.#o;
    const { lockdays } = settings;
    const known = lockdays ? await backupTargets.of(name) : undefined;
    if (known && lockdays) {
      await onStorage(
        msg`Cannot lock backup target "${name}"`,
        async () => this.locks.require(await this.#loginOf(known), lockdays, AbortSignal.timeout(CONNECT_MS)),
      );
    }
    const before = await backupTargets.change(name, (now) => {
      if (now === undefined) throw new VirtxError("not_found", msg`There is no backup target "${name}"`);
      return { ...now, ...settings, keep: { ...now.keep, ...settings.keep } } as StoredTarget;
    }, mode);
    if (known && !mode.isDryRun) await this.locks.watch({ ...known, lockdays });
    return before;
  }

  /** The target works by now, so a listing that fails is only a warning too. */
  async #othersWarning(name: string, asOf: number | undefined): Promise<MessageLike | undefined> {
    try {
      const { backups, own } = await this.snapshots(name, undefined, AbortSignal.timeout(CONNECT_MS), {
        asOf,
      });
      const others = backups.filter((one) => !own.has(one));
      if (others.length === 0) return undefined;
      return msg`the repository has backups that are not this cluster's (${countByWriter(others)}); they
        can be fetched, but are only pruned or deleted after [virtx backup target adopt]`;
    } catch (error) {
      if (isDefect(error)) throw error;
      return msg`it is not known whether the repository has other clusters' backups: ${errorDetail(error)}`;
    }
  }

  /** Leaves the repository as it is. */
  async remove(name: string, mode: Mode = {}): Promise<void> {
    const { backupJobs, backupTargets, secrets } = this.#o;
    await onStorage(msg`Cannot remove backup target "${name}"`, async () => {
      if (!(await backupTargets.find(name)).flaw) await this.find(name);
      const job = (await backupJobs.all()).values().find(({ target }) => target === name);
      if (job) throw new VirtxError("conflict", msg`backup job "${job.name}" uses it`);
      await secrets.service?.delete(TARGET_SECRET + name, true, mode).catch(ignoring("not_found"));
      await backupTargets.change(name, () => undefined, mode);
    });
  }

  /** @throws VirtxError not_found */
  async find(name: string): Promise<StoredTarget> {
    const target = await this.#o.backupTargets.of(name);
    if (target === undefined) throw new VirtxError("not_found", msg`there is no backup target "${name}"`);
    return target;
  }

  /** The ID of its repository. Empty if there is no such target. */
  async idOf(name: string): Promise<string> {
    return (await this.#o.backupTargets.of(name))?.id ?? "";
  }

  async open(
    name: string,
    signal?: AbortSignal,
    asOf?: number,
  ): Promise<{ readonly target: StoredTarget; readonly restic: Restic }> {
    const target = await this.find(name);
    return { target, restic: await this.#restic(await this.#loginOf(target), signal, asOf) };
  }

  async #loginOf({ name, url }: StoredTarget): Promise<TargetLogin> {
    const { stored } = this.#o.secrets;
    if (!stored) throw unsecured();
    await stored.refresh();
    const secret = await stored.reveal((items) => items.find((item) => item.name === TARGET_SECRET + name));
    const login = TargetLoginSchema.safeParse(parseIfJson(secret?.value ?? "")).data;
    if (login?.url !== url) {
      throw new VirtxError("conflict", msg`its credentials are missing; run [virtx backup target add] again`);
    }
    return login;
  }

  async isInMaintenance(name: string): Promise<boolean> {
    return (await this.#o.slots.read(slotOf(await this.find(name)))).isTaken;
  }

  /** The snapshots of one VM or of all, and which of them this cluster may delete. */
  async snapshots(
    name: string,
    vm?: string,
    signal?: AbortSignal,
    { asOf, ...mode }: Mode & AsOf = {},
  ): Promise<Snapshots & { readonly own: ReadonlySet<BackupSnapshot> }> {
    const { target, restic } = await this.open(name, signal, asOf);
    const listed = await listSnapshots(restic, vm);
    return { ...listed, own: await this.#ownership.own(target.id, listed.backups, mode) };
  }

  /**
   * Makes the backups that others have written so far this cluster's own. Returns their number.
   * @param chosen without a writer or a VM, those of all
   */
  async adopt(
    name: string,
    { writer, vm }: { readonly writer?: string | undefined; readonly vm?: string | undefined },
    mode: Mode = {},
  ): Promise<{ readonly adopted: number }> {
    return await onStorage(msg`Cannot adopt backups in target "${name}"`, async () => {
      const target = await this.find(name);
      const { backups, own } = await this.snapshots(name, vm, AbortSignal.timeout(LIST_MS), mode);
      const chosen = backups.filter((one) => writer === undefined || isWrittenBy(one, writer));
      if (chosen.length === 0) throw new VirtxError("no_such_backup", msg`it has no such backups`);
      const adopted = chosen.filter((one) => !own.has(one));
      if (mode.isDryRun || adopted.length === 0) return { adopted: adopted.length };
      await this.#ownership.adopt(target.id, adopted);
      this.#o.log.info("off-site backups adopted", { target: name, writer, vm, count: adopted.length });
      // Otherwise the problem would stay until the next maintenance.
      await using slot = vm === undefined ? await this.#o.slots.take(slotOf(target)) : undefined;
      if (slot) {
        const left = backups.filter((one) =>
          !own.has(one) && writer !== undefined && !isWrittenBy(one, writer)
        );
        slot.note = { ...NoteSchema.parse(slot.note), others: countByWriter(left) };
      }
      return { adopted: adopted.length };
    });
  }

  /** Deletes a backup from a target. The next prune frees its space. */
  async forget(name: string, vm: string, backup: string, mode: Mode = {}): Promise<void> {
    await onStorage(msg`Cannot delete backup ${backup} from target "${name}"`, async () => {
      const signal = AbortSignal.timeout(CONNECT_MS);
      const { target, restic } = await this.open(name, signal);
      requireDeletable(target);
      const { backups, own } = await this.snapshots(name, vm, signal, mode);
      const found = backups.filter((one) => one.name === backup);
      const [first] = found;
      if (first === undefined) throw new VirtxError("no_such_backup", msg`it is not there`);
      const ids = found.filter((one) => own.has(one)).map(({ snapshot }) => snapshot);
      if (ids.length === 0) {
        const todo = msg`[virtx backup target adopt ${name} ${vm} --writer ${writerOf(first)}]`;
        throw new VirtxError("conflict", msg`it is not this cluster's; if its writer is gone, run ${todo}`);
      }
      const young = await this.locks.snapshotsWithin(target, target.lockdays ?? 0, signal);
      if (ids.some((id) => young.has(id))) {
        throw new VirtxError("conflict", msg`it is locked for ${target.lockdays ?? 0} days from its upload`);
      }
      if (mode.isDryRun) return;
      await forgetSnapshots(restic, ids, vm);
      await this.locks.watch(target);
    });
  }

  /** Checks a target now. Returns how many snapshots retention has removed. */
  async check(
    name: string,
    wanted: Maintenance,
    signal?: AbortSignal,
    mode: Mode = {},
  ): Promise<{ readonly removed: number }> {
    return await onStorage(msg`Cannot check backup target "${name}"`, async () => {
      const target = await this.find(name);
      if (wanted.prune) requireDeletable(target);
      if (mode.isDryRun) return { removed: 0 };
      await using slot = await this.#o.slots.take(slotOf(target));
      if (!slot) throw new VirtxError("conflict", msg`a host is already checking or pruning it`);
      const locked = await orFailure(this.locks.pass(target, "all", signal));
      // Neither failure may keep the other part from running.
      const result = await this.#maintain(name, slot, wanted, signal);
      if (locked instanceof VirtxError) throw locked;
      return result;
    });
  }

  /**
   * Does the daily maintenance of the targets that no other host has taken, and reports their problems. Calls
   * may overlap, and no target waits for another.
   */
  async maintain(track: Track): Promise<void> {
    const { backupTargets: { cached }, health } = this.#o;
    for (const name of this.#reported) {
      if (cached.has(name)) continue;
      this.#reported.delete(name);
      health?.clear(`backup target ${name}`);
      health?.clear(`others in ${name}`);
      this.locks.clearReports(name);
    }
    await this.#reviewCertificates([...cached.values()]);
    if (cached.size > 0 && !await unlessMissing(Deno.stat(RESTIC))) {
      const reason = msg`off-site backups need restic; ${safe(installCommand(["restic"]))}`;
      return void health?.report("restic", { code: "restic_missing", reason });
    }
    health?.clear("restic");
    await Promise.all(Array.from(cached.values(), (target) => this.#attend(target, track)));
  }

  async #reviewCertificates(targets: readonly StoredTarget[]): Promise<void> {
    const trusted = new Map<string, string>();
    for (const target of targets.filter(({ url }) => /^(s3|rest):/.test(url))) {
      // A login that cannot be read fails the uploads, which report that.
      const login = await this.#loginOf(target).catch(unlessDefect(this.#o.log, "cannot read a login"));
      trusted.set(target.name, (login ? login.trust : this.#trusted.get(target.name)) ?? "");
    }
    this.#trusted = trusted;
    this.#certificates.review(targets.map(({ name, url }) => ({
      key: `backup-targets/${name}`,
      pem: trusted.get(name) ?? "",
      what: msg`the certificate that backup target "${name}" trusts`,
      subject: `object:backup-targets/${name}`,
      remedy: msg`Give the target its successor, together with its credentials:
        [virtx backup target add ${mention.value(name)} ${mention.value(url)} --trust-file FILE]`,
    })));
  }

  /** The locks come first, because a check can take hours. They are extended during it, too. */
  async #attend(target: StoredTarget, track: Track): Promise<void> {
    const { slots, clock, log } = this.#o;
    const { name } = target;
    const isDue = ({ note, idleMs }: SlotState): boolean =>
      Math.abs(clock() - NoteSchema.parse(note).maintained) >= DAY_MS && idleMs >= RETRY_MS;
    if (this.#polls.isLocked(name)) return;
    await using slot = await this.#polls.run(name, async () => {
      this.#reported.add(name);
      await this.locks.passIfDue(target).catch((error) =>
        logSetback(log, "cannot extend the locks of a backup target", error, { target: name })
      );
      await this.locks.report(target);
      const state = await slots.read(slotOf(target));
      this.#report(name, NoteSchema.parse(state.note));
      await this.#claimOnce(target);
      return isDue(state) ? await slots.take(slotOf(target), isDue) : undefined;
    });
    if (!slot) return;
    await track(
      "BackupTargetCheck",
      crypto.randomUUID(),
      ({ signal }) => this.#maintain(name, slot, { all: false, prune: true }, signal).catch(busyIfLocked),
      [{ kind: "backup target", name }],
    ).catch((error) => logSetback(log, "cannot maintain a backup target", error, { target: name }));
  }

  #report(name: string, note: z.infer<typeof NoteSchema>): void {
    const { health } = this.#o;
    const { error, others } = note;
    const reason = msg`the maintenance of backup target "${name}" has failed: ${messageAt(note, "error")}`;
    if (error) {
      const remedy = msg`Fix the cause, then run [virtx backup target check ${mention.value(name)}]`;
      health?.report(`backup target ${name}`, {
        code: "backup_target_failed",
        subject: "cluster",
        reason,
        remedy,
      });
    } else health?.clear(`backup target ${name}`);
    if (others) {
      health?.report(`others in ${name}`, {
        code: "backup_target_shared",
        subject: `object:backup-targets/${name}`,
        reason: msg`retention leaves backups alone that are not this cluster's: ${others}`,
      });
    } else health?.clear(`others in ${name}`);
  }

  /** Records what older versions have uploaded, before jobs prune the backups that vouch for it. */
  async #claimOnce({ name, id }: StoredTarget): Promise<void> {
    if (performance.now() < (this.#claimAt.get(id) ?? 0)) return;
    this.#claimAt.set(id, performance.now() + RETRY_MS);
    try {
      if (!await this.#ownership.hasRecord(id)) {
        await this.snapshots(name, undefined, AbortSignal.timeout(LIST_MS));
        await this.#ownership.adopt(id, []);
      }
      this.#claimAt.set(id, Infinity);
    } catch (error) {
      logFailure(this.#o.log, "warn", "cannot list a backup target", error, { target: name });
    }
  }

  async #maintain(
    name: string,
    slot: HeldSlot,
    wanted: Maintenance,
    signal: AbortSignal | undefined,
  ): Promise<{ readonly removed: number }> {
    const { clock, log } = this.#o, note = slot.note = { ...NoteSchema.parse(slot.note) };
    const all = wanted.all || note.all;
    try {
      const { target, restic } = await this.open(name, signal), { verifydays: days, keep, timezone } = target;
      if (await repositoryId(restic) !== target.id) {
        throw new VirtxError(
          "conflict",
          msg`its repository was replaced; remove the target and add it again`,
        );
      }
      const part = days > 0 ? [`--read-data-subset=${note.round % days + 1}/${days}`] : [];
      // First, so that nothing is deleted from a damaged repository.
      await restic.run(["check", ...all ? ["--read-data"] : part]).catch((error) => {
        if (/contains errors/.test(errorMessage(error))) note.all = all;
        throw error;
      });
      Object.assign(note, {
        checked: clock(),
        round: note.round + 1,
        error: "",
        error_fields: undefined,
        all: false,
      });
      let expired: readonly string[] = [];
      if (wanted.prune && !target.appendonly) {
        const { backups, waste, own } = await this.snapshots(name, undefined, signal);
        note.others = countByWriter(backups.filter((one) => !own.has(one)));
        const { id } = await this.#o.identity();
        const writers = new Set(own.values().map(({ vm, cluster }) => `${vm} ${cluster}`));
        expired = [
          ...waste.filter(({ vm, cluster }) => cluster === id || writers.has(`${vm} ${cluster}`))
            .map(({ snapshot }) => snapshot),
          ...expiredSnapshots(backups.filter((one) => own.has(one)), keep, timezone),
        ];
        const young = await this.locks.youngSnapshots(target, signal);
        expired = expired.filter((snapshot) => !young.has(snapshot));
        await forgetSnapshots(restic, expired);
        await restic.run(["prune"]);
        // Pruning writes new packs. A failure is a problem of its own.
        await orFailure(this.locks.pass(target, "new", signal));
      }
      if (wanted.prune) note.maintained = clock();
      log.info("backup target checked", { target: name, removed: expired.length });
      return { removed: expired.length };
    } catch (error) {
      // An upload locks the repository. That is only a problem if it never leaves a gap.
      const isBusy = error instanceof ResticError && error.why === "locked" &&
        clock() - note.maintained < 3 * DAY_MS;
      if (!isBusy && !signal?.aborted && !this.#o.closing.aborted) {
        note.error = errorMessage(error);
        note.error_fields = errorDetail(error).fields;
      }
      throw error;
    }
  }

  async #restic(login: TargetLogin, signal: AbortSignal | undefined, asOf?: number): Promise<Restic> {
    const options = { ...this.#o.restic, login, signal: alsoAbortedBy(signal, this.#o.closing) };
    if (asOf === undefined) return new Restic(options);
    const located = await this.locks.loginForPast(login, signal);
    // restic drops from its cache what the repository lacks, and uploads would lose their part of it.
    return new Restic({ ...options, login: located, asOf, cache: `${options.cache}/as-of` });
  }
}

async function repositoryId(restic: Restic): Promise<string> {
  const config = StoredTargetSchema.pick({ id: true }).safeParse(
    parseIfJson(await restic.read("cat", "config")),
  );
  if (!config.success) throw await unreadable("the repository's configuration");
  return config.data.id;
}

function slotOf({ id }: Pick<StoredTarget, "id">): string {
  return `backup target ${id}`;
}

function requireDeletable({ appendonly }: StoredTarget): void {
  if (appendonly) {
    throw new VirtxError("conflict", msg`it is append-only; run restic forget with other credentials`);
  }
}

function unsecured(): VirtxError {
  const todo = msg`run virtx cluster secure, or virtxd install --web on a single host`;
  return new VirtxError("unimplemented", msg`only a secured cluster can keep its password; ${todo}`);
}
