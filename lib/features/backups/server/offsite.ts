// SPDX-License-Identifier: GPL-2.0-or-later
import { basename } from "node:path/posix";
import * as z from "zod";
import type { Health } from "../../../diagnostics/health.ts";
import type { BackupTransfer, OffsiteBackup } from "../../../model/api.gen.ts";
import { type Backup, BACKUP_NAME } from "../../../model/storage/backup.ts";
import { isAhead } from "../../../model/storage/backup_order.ts";
import { judgeBackup } from "../../../model/storage/backup_verdict.ts";
import type { Mode } from "../../../model/dry_run.ts";
import { orFailure, VirtxError } from "../../../model/error.ts";
import { msg, safe } from "../../../model/message.ts";
import { IMAGES_ROOT, SHARED_ROOT } from "../../../model/paths.ts";
import { recordedVerdict } from "../model/offsite_state.ts";
import { onStorage } from "../../../posix/storage_error.ts";
import { parseIfJson } from "../../../std/json.ts";
import { KeyedMutex } from "../../../std/mutex.ts";
import { alsoAbortedBy } from "../../../std/notices.ts";
import type { BackupPlace, StoredBackup } from "../../../storage/backups/backup_store.ts";
import {
  DAMAGED,
  directoryOf,
  EXPIRED,
  FETCHED,
  MANIFEST,
  NOTE,
  PROTECTED,
  SUSPECT,
  UPLOADED,
  VERIFIED,
} from "../../../storage/backups/layout.ts";
import { toMiB } from "../../../storage/image.ts";
import { busyIfLocked, type Restic, ResticError } from "./restic/restic.ts";
import { type BackupSnapshot, listSnapshots, tagsOf } from "./restic/snapshots.ts";
import { readOpenedStates, writeOpenedStates } from "./restic/opened_states.ts";
import { Staging } from "./restic/staging.ts";
import type { StoredTarget } from "../schema/targets.ts";
import type { OperationControl } from "../../../vm/operations/operation_handle.ts";
import type { BackupsOptions } from "./backups.ts";
import { withoutFolds } from "./folds.ts";
import { type AsOf, type BackupServices, Targets } from "./targets.ts";
import { parentsOf } from "../../../storage/backups/backup_manifest.ts";
import { writerOf } from "../model/offsite_writers.ts";

/** `uploading.<repository ID>` outlives an upload that was interrupted. */
const UPLOADING = "uploading.";
/** Files in a backup's directory that change later, and only concern this copy. */
const LOCAL_FILES = [
  `${UPLOADED}*`,
  `${UPLOADING}*`,
  `*${DAMAGED}`,
  PROTECTED,
  NOTE,
  VERIFIED,
  FETCHED,
  EXPIRED,
  `*${SUSPECT}`,
  "drill.*",
  ".*",
];

/** The lines of `restic backup --json`. */
const StatusSchema = z.object({ total_bytes: z.number(), bytes_done: z.number() });
const SummarySchema = z.object({ snapshot_id: z.hex().min(8), data_added: z.number() });

type Options = Pick<BackupsOptions, "store" | "storage" | "work" | "vms" | "clock" | "log"> & {
  readonly backupServices: BackupServices;
  readonly monitor: { readonly uuid: string };
  readonly health?: Health | undefined;
};

interface Transfer extends AsOf {
  readonly target: string;
  readonly vm: string;
  readonly name: string;
}

/** A backup, and the backups that it needs with itself last. */
interface Chain {
  readonly backup: Backup;
  readonly links: readonly StoredBackup[];
}

/** Copies finished backups between pools and restic repositories. Guests are not involved. */
export class Offsite {
  readonly targets: Targets;
  readonly #o: Options;
  readonly #staging: Staging;
  readonly #running = new Set<Transfer>();
  readonly #locks = new KeyedMutex();

  constructor(options: Options) {
    this.#o = options;
    this.targets = new Targets({ ...options, ...options.backupServices, closing: options.work.closing });
    this.#staging = new Staging(options.store.tree, options.monitor.uuid, options.storage.tpm);
  }

  /** The names of a VM's backups that this host is transferring. */
  transferring(vm: string): readonly string[] {
    return [...this.#running].filter((one) => one.vm === vm).map(({ name }) => name);
  }

  async list(
    target: string,
    signal?: AbortSignal,
    asOf?: number,
    vm?: string,
  ): Promise<readonly OffsiteBackup[]> {
    return await onStorage(msg`Cannot list backup target "${target}"`, async () => {
      const { backups, own } = await this.targets.snapshots(target, vm, signal, { asOf });
      return backups.map((one) => {
        const { paths: _paths, follows: _follows, ...backup } = one;
        return { ...backup, own: own.has(one) };
      });
    });
  }

  /** For a schedule, to which another host's lock on the repository is a collision. */
  uploadIfFree(transfer: Transfer, control: OperationControl): Promise<BackupTransfer> {
    return this.upload(transfer, control).catch(busyIfLocked);
  }

  /** Makes a backup with its chain one snapshot. May be repeated. */
  async upload(
    transfer: Transfer,
    control?: OperationControl,
    { isDryRun }: Mode = {},
  ): Promise<BackupTransfer> {
    const { store, log } = this.#o, { vm, name } = transfer;
    return await this.#transfer("upload", transfer, control, async (target, restic, snapshots, signal) => {
      const place = await store.find(vm, name);
      await using _held = isDryRun ? undefined : await store.hold(place);
      const chain = await this.#chainOf(place);
      const { id: cluster, host } = await this.#o.backupServices.identity();
      // Another cluster may have a backup of the same name, or prune its copy of this one.
      const same = snapshots.filter((one) =>
        one.name === name && one.taken === place.manifest.taken && [cluster, ""].includes(one.cluster)
      );
      let result = { snapshot: same.at(-1)?.snapshot ?? "", bytes: 0 };
      if (isDryRun) return result;
      // An interrupted upload may have left a snapshot that lacks files.
      const isResumed = await store.tree.files.lstat(store.file(place, UPLOADING + target.id));
      if (result.snapshot === "" || isResumed) {
        const paths = chain.links.map((link) => this.#pathOf(link));
        const shared = (one: BackupSnapshot): number =>
          one.paths.filter((path) => paths.includes(path)).length;
        // restic skips the files that its parent has. It would look for one with the very same paths.
        const parent = snapshots.filter(shared).sort((a, b) => shared(a) - shared(b)).at(-1);
        await this.#verify(chain, target, parent, signal);
        // restic indexes its data only every ten minutes, and would send the rest again.
        if (!target.appendonly && isResumed) {
          await restic.run(["rebuild-index"]).catch(unlessRefused);
        }
        await this.#mark(place, UPLOADING + target.id);
        const options = [
          ...parent ? ["--parent", parent.snapshot] : ["--force"],
          `--limit-upload=${1_024 * target.bandwidth}`,
        ];
        const origin = { cluster, host, follows: await this.#followed(place, snapshots) };
        result = await this.#send(restic, chain, origin, options, control);
        for (const one of same) await disown(restic, { vm, cluster }, one.snapshot);
        log.info("backup uploaded", { ...transfer, ...result });
      }
      await this.#mark(place, UPLOADED + target.id);
      await store.removeState(place, UPLOADING + target.id);
      const locked = await orFailure(this.targets.locks.pass(target, "new", signal));
      if (locked instanceof VirtxError) control?.warn(msg`it may not be locked: ${locked.detail}`);
      return result;
    });
  }

  /** Copies the backups of a chain that a pool lacks, or has damaged. May be repeated. */
  async fetch(
    transfer: Transfer & { readonly pool: string; readonly snapshot?: string | undefined },
    control?: OperationControl,
    { isDryRun }: Mode = {},
  ): Promise<BackupTransfer> {
    const { store, storage, clock, log } = this.#o, { vm, name } = transfer;
    return await this.#transfer("fetch", transfer, control, async (target, restic, snapshots, signal) => {
      const named = snapshots.filter((one) =>
        one.name === name && one.snapshot.startsWith(transfer.snapshot ?? "")
      );
      const { id } = await this.#o.backupServices.identity();
      const found = named.findLast(({ cluster }) => cluster === id) ?? named.at(-1);
      if (found === undefined) throw new VirtxError("no_such_backup", msg`it is not there`);
      if (found.cluster !== id && named.some(({ taken }) => taken !== found.taken)) {
        throw new VirtxError(
          "conflict",
          msg`several clusters have written a backup of that name; choose one`,
        );
      }
      // A restore finds a backup by its name, so it must not be in two pools.
      const { pool } = await store.find(vm, name).catch(() => transfer), { snapshot } = found;
      await store.plan(vm, pool, clock());
      // A fold would delete the local bases on which this relies.
      await using _slot = isDryRun ? undefined : await withoutFolds(this.#o.backupServices.slots, vm, signal);
      // The files of an expired backup are as good as any, and others build on them.
      const local = (await store.listWithExpired(vm, pool)).map((one) => ({ ...one, isExpired: false }));
      const sound = (await store.describe(local)).filter(({ flaw }) => flaw === "");
      if (sound.some((one) => one.name === name && one.taken !== found.taken)) {
        throw new VirtxError("conflict", msg`the pool has another backup named ${name}`);
      }
      const paths = found.paths.filter((path) => BACKUP_NAME.test(basename(path))).sort();
      const kept = sound.filter((one) => paths.some((path) => basename(path) === one.name));
      // The bases that it had at its upload may have been folded into it since.
      const wanted = kept.some((one) => one.name === name)
        ? []
        : paths.filter((path) => !kept.some((one) => one.name === basename(path)));
      const mib = wanted.length > 0 ? Math.max(0, found.size - sizeOf(kept)) : 0;
      await using staged = isDryRun || wanted.length === 0 ? undefined : await this.#staging.open(pool);
      const mount = await storage.room.poolOf(`${pool === SHARED_ROOT ? IMAGES_ROOT : pool}/backup`);
      if (isDryRun) {
        await storage.room.requireSpare(mount, mib);
        return { snapshot, bytes: 0 };
      }
      // restic does not tell how far it is, so all of the download counts until its end.
      const download = { key: `download of ${vm}/${name}`, mib, writtenMiB: () => Promise.resolve(0) };
      await using _room = await storage.room.promise(mount, download);
      if (staged) {
        const only = wanted.map((path) => `--include=${vm}/${basename(path)}`);
        // Without a lock, because a lost cluster may have left one, and the key may be read-only.
        await restic.run(["restore", "--no-lock", snapshot, "--target", store.tree.at(staged.name), ...only]);
        const origin = found.cluster === id ? "" : writerOf(found);
        const states = await readOpenedStates(restic, found);
        for (const path of wanted) {
          const place = { vm, pool, name: basename(path) };
          const replaced = local.find((one) => one.name === place.name && !one.damaged.includes(MANIFEST));
          const arrival = { replaced: replaced?.manifest.id, origin, tpmState: states.get(place.name) };
          await this.#staging.install(staged.name + path, place, arrival, signal);
          await store.announceRename(pool);
          // The target may no longer have what it had earlier.
          if (transfer.asOf === undefined) await this.#mark(place, UPLOADED + target.id);
        }
      }
      await store.removeState({ vm, pool, name }, EXPIRED);
      await store.review(vm, pool);
      await this.#chainOf({ vm, pool, name });
      log.info("backup fetched", { ...transfer, pool, snapshot });
      return { snapshot, bytes: mib * 2 ** 20 };
    });
  }

  async #transfer(
    verb: "upload" | "fetch",
    transfer: Transfer,
    control: OperationControl | undefined,
    task: (
      target: StoredTarget,
      restic: Restic,
      snapshots: readonly BackupSnapshot[],
      signal: AbortSignal,
    ) => Promise<BackupTransfer>,
  ): Promise<BackupTransfer> {
    const { vms, work } = this.#o,
      { vm, name } = transfer,
      signal = alsoAbortedBy(control?.signal, work.closing);
    const where = msg`${safe(verb === "upload" ? "to" : "from")} target "${transfer.target}"`;
    const run = async (): Promise<BackupTransfer> => {
      const { target, restic } = await this.targets.open(transfer.target, signal, transfer.asOf);
      return await task(target, restic, (await listSnapshots(restic, vm)).backups, signal);
    };
    this.#running.add(transfer);
    return await onStorage(
      msg`Cannot ${vms.what(vm, msg`${safe(verb)} backup ${name} of`)} ${where}`,
      () => work.awaited(this.#locks.run(`${vm} ${String(where)}`, run)),
    ).finally(() => this.#running.delete(transfer));
  }

  /** The tag `follows`. The target may have backups from a wrong clock that the pool no longer has. */
  async #followed(
    { vm, name, pool, manifest }: StoredBackup,
    snapshots: readonly BackupSnapshot[],
  ): Promise<string> {
    const { store, clock } = this.#o;
    const { follows = [] } = manifest;
    const later = snapshots.filter((one) => one.name > name);
    if (follows.length === 0 && !later.some((one) => isAhead(one.name, clock()))) return "";
    const local = (await store.list(vm, [pool])).map(({ name, manifest: { taken } }) => ({ name, taken }));
    const gone = later.filter((one) =>
      isAhead(one.name, clock()) && !local.some(({ name }) => name === one.name)
    );
    const earlier = [...[...local, ...later].filter((one) => follows.includes(one.name)), ...gone];
    return [...new Set(earlier.map(({ taken }) => taken))].join(".");
  }

  /** @throws VirtxError conflict: it cannot be restored */
  async #chainOf({ vm, pool, name }: BackupPlace): Promise<Chain> {
    const { store } = this.#o, names = new Set([name]), links: StoredBackup[] = [];
    for (const entry of (await store.history(vm, pool)).toReversed()) {
      const link = names.has(entry.name) ? await entry.read() : undefined;
      if (link === undefined) continue;
      links.unshift(link);
      for (const parent of parentsOf(link.manifest)) names.add(parent.name);
    }
    const backup = (await store.describe(links)).find((one) => one.name === name);
    if (backup?.flaw !== "") throw new VirtxError("conflict", backup?.flaw ?? msg`it is gone`);
    return { backup, links };
  }

  /** Verifies what restic is going to read, so that a damaged backup never displaces a good one there. */
  async #verify(
    { backup, links }: Chain,
    target: StoredTarget,
    parent: BackupSnapshot | undefined,
    signal: AbortSignal,
  ): Promise<void> {
    const { store, clock } = this.#o, fresh: StoredBackup[] = [];
    // A fold writes files after their own upload. They were verified for the upload that followed it.
    const last = links.find(({ name }) => name === parent?.name);
    const lastSent = last && await store.tree.files.lstat(store.file(last, UPLOADED + target.id));
    for (const link of links) {
      const [sent = 0, ...written] = await Array.fromAsync(
        [UPLOADED + target.id, ...Object.keys(link.manifest.checksums ?? {})],
        async (name) => (await store.tree.files.lstat(store.file(link, name)))?.modifiedAt,
      );
      const isSkipped = parent?.paths.includes(this.#pathOf(link)) &&
        written.every((time = Infinity) => time < Math.max(sent, lastSent?.modifiedAt ?? 0));
      if (!isSkipped) fresh.push(link);
    }
    const all = await store.review(backup.vm, backup.pool, await store.verify(fresh, clock(), { signal }));
    const flaw = all.find(({ name }) => name === backup.name)?.flaw;
    if (flaw) throw new VirtxError("conflict", flaw);
  }

  async #send(
    restic: Restic,
    { backup, links }: Chain,
    origin: Pick<BackupSnapshot, "cluster" | "host" | "follows">,
    options: readonly string[],
    control: OperationControl | undefined,
  ): Promise<BackupTransfer> {
    const { vm, name, taken, job = "", vmdef } = backup;
    const tags = tagsOf({
      vm,
      vmname: vmdef.name,
      name,
      job,
      taken,
      size: sizeOf(links.map((one) => one.manifest)),
      ...recordedVerdict(judgeBackup(backup)),
      ...origin,
    });
    await using held = new AsyncDisposableStack();
    const files = [
      ...LOCAL_FILES.map((file) => `--exclude=backups/${vm}/*/${file}`),
      ...links.map((link) => this.#pathOf(link)),
      ...await writeOpenedStates(this.#o.store, links, this.#o.backupServices.restic.scratch, held),
    ];
    let summary: z.infer<typeof SummarySchema> | undefined, status = { total_bytes: 0, bytes_done: 0 };
    control?.follow(() => ({
      done: toMiB(status.bytes_done),
      total: toMiB(status.total_bytes),
      rate: 0,
      timeleft: 0,
    }));
    try {
      // Inodes differ between the hosts of some shared file systems.
      await restic.run(["backup", "--json", "--ignore-inode", ...options, ...tags, ...files], (line) => {
        const message = parseIfJson(line.slice(Math.max(0, line.indexOf("{"))));
        status = StatusSchema.safeParse(message).data ?? status;
        summary ??= SummarySchema.safeParse(message).data;
      });
      await this.#chainOf(backup); // restic ignores files that were deleted before it came to them
      if (summary === undefined) throw new VirtxError("storage", msg`restic has reported no snapshot`);
      return { snapshot: summary.snapshot_id, bytes: summary.data_added };
    } catch (error) {
      // restic saves a snapshot even if files were unreadable.
      if (summary) {
        await disown(restic, { vm, cluster: origin.cluster }, summary.snapshot_id).catch(unlessRefused);
      }
      throw error;
    }
  }

  #pathOf(place: BackupPlace): string {
    return this.#o.store.tree.at(directoryOf(place));
  }

  async #mark(place: BackupPlace, name: string): Promise<void> {
    await this.#o.store.writeState(place, name, new Uint8Array());
  }
}

/** Marks a snapshot as incomplete. Unlike forget, that needs no exclusive lock and no right to delete. */
async function disown(
  restic: Restic,
  origin: Pick<BackupSnapshot, "vm" | "cluster">,
  incomplete: string,
): Promise<void> {
  await restic.run(["backup", "--force", ...tagsOf({ ...origin, incomplete }), "/dev/null"]);
}

/** MiB. */
function sizeOf(backups: readonly { readonly disks: readonly { readonly physical: number }[] }[]): number {
  return backups.flatMap(({ disks }) => disks).reduce((sum, { physical }) => sum + physical, 0);
}

function unlessRefused(error: unknown): void {
  if (!(error instanceof ResticError)) throw error;
}
