// SPDX-License-Identifier: GPL-2.0-or-later
/** Finds what the replica lacks of a VM, and opens the files from which that is read. */
import { OFF } from "../../../../model/cluster/desired_state.ts";
import { DRY_RUN } from "../../../../model/dry_run.ts";
import { Runstate } from "../../../../model/enums.ts";
import { ignoring, VirtxError } from "../../../../model/error.ts";
import {
  type CopyBase,
  type MergedBitmaps,
  originAfter,
  type TrackedDisk,
  whyUntrusted,
} from "../../../../model/storage/bitmap_trust.ts";
import { awaitedLater } from "../../../../std/background.ts";
import { isSameData } from "../../../../std/json.ts";
import { toMiB } from "../../../../storage/drivers/driver.ts";
import type { RecordedChanges } from "../../../../storage/layers.ts";
import { Qcow2Reader } from "../../../../storage/qcow2_reader.ts";
import { rangesMiB } from "../../../../storage/range_copy.ts";
import { requireKnownLayers } from "../../../../vm/changes/layered_disks.ts";
import { differences, type Piece, piecesOf } from "../../model/pieces.ts";
import { mapped } from "../../model/settings.ts";
import type { OpenImage } from "../../../../storage/nbd/images.ts";
import type { Site } from "../common/site.ts";
import {
  checkpointsOf,
  dropCheckpoints,
  guestRun,
  hasInternalSnapshots,
  isReadInPlace,
  pinnedCheckpoints,
  type SourceDisk,
  sourceDisks,
  type SourceState,
  sourceState,
  stampOf,
} from "./disks.ts";
import { beginStaging, createStage, endStaging, type StagedDisk } from "./staging.ts";
import {
  bitmapOf,
  copyBase,
  diskCheckpoint,
  neededFor,
  readTracking,
  type Tracking,
  UNTRACKED,
  withCheckpoint,
  writeTracking,
} from "../common/tracking.ts";
import { readMerges } from "../../../../domain_xml/copies/merged_bitmaps.ts";

const VERB = "replicate";
/** Up to this much is staged under the VM's lock, so that other operations wait instead of being refused. */
const SMALL_CHANGE_BYTES = 256 << 20;
/** How long a migration waits for a larger copy before it ends that. */
const MIGRATION_DEADLINE_MS = 60_000;
const TABLE_WINDOW_BYTES = 4 * 2 ** 30;
/** The unit of st_blocks. */
const BLOCK_BYTES = 512;

/** A disk of which something is sent. */
export interface DiskChanges {
  readonly key: string;
  readonly image: OpenImage;
  /** The basis that the replica must have for it before anything is sent. */
  readonly basisMeanwhile: string;
  /** What has changed. Undefined if that is unknown, so that the whole disk is compared. */
  readonly pieces: AsyncIterable<Piece> | undefined;
  /** About how much space the pieces take. */
  readonly mib?: number;
}

export interface Capture {
  readonly changes: readonly DiskChanges[];
  /** The basis of each disk once the changes have arrived, by its key. */
  readonly bases: Readonly<Record<string, string>>;
  /** What makes a point of the changes. Undefined if they are not of one instant. */
  readonly instant?: {
    /** On the monotonic clock. */
    readonly at: number;
    readonly state: SourceState;
    /** See {@link ReadableVm.epoch}. */
    readonly epoch: string;
    /** For a VM that is off. The changes are only of one instant if its disks still have this stamp. */
    readonly stamp?: string;
  };
}

export interface CaptureRequest {
  readonly vm: string;
  /** As the replica knows them. */
  readonly disks: readonly SourceDisk[];
  readonly bases: Readonly<Record<string, string>>;
  /** The keys of the disks to which an unfinished cycle has written. */
  readonly partial: readonly string[];
  /** The stamp of stopped disks that the replica is known to equal. */
  readonly knownStamp: string | undefined;
  /** Whether the guest's memory is sent too, so that its disks need not be complete without it. */
  readonly isSuspended?: boolean | undefined;
  /** Whether the cycle runs at its interval, and not because somebody waits for it. */
  readonly isScheduled: boolean;
  /** Called before whole disks are compared. May throw to put that off. */
  readonly beforeComparison: () => void;
  /** Gets the open files. */
  readonly held: AsyncDisposableStack;
  readonly signal: AbortSignal;
}

/** A VM whose disks may be read. */
export interface ReadableVm {
  readonly runstate: Runstate;
  /** See {@link guestRun}. */
  readonly run: string | undefined;
  /** That, or the stamp of a VM that is off. While it stays the same, no disk has gone back in time. */
  readonly epoch: string;
}

/** Runs a step of a cycle under the VM's lock. A scheduled cycle lets a merge or a sparsify end first. */
export function whileLocked<T>(
  { work }: Site,
  { vm, signal, isScheduled }: Pick<CaptureRequest, "vm" | "signal" | "isScheduled">,
  task: () => Promise<T>,
  kind: "change" | "capture" = "change",
): Promise<T> {
  return work.onStorage(vm, VERB, task, { kind, signal, origin: isScheduled ? "schedule" : undefined });
}

/** Runs a task under the VM's lock, if this host may read its disks and they are still these. */
export async function whileReadable<T>(
  site: Site,
  request: Pick<CaptureRequest, "vm" | "disks" | "signal" | "isScheduled">,
  task: (readable: ReadableVm) => Promise<T>,
): Promise<T> {
  const { vms, holders } = site;
  const { vm, disks } = request;
  return await whileLocked(site, request, async () => {
    const { runstate } = await vms.require(vm, VERB, [Runstate.running, Runstate.paused, ...OFF]);
    const run = await guestRun(site, vm);
    await (run === undefined ? holders.requireIdle(vm, VERB, DRY_RUN) : holders.require(vm, VERB, DRY_RUN));
    if (!isSameData(await sourceDisks(site, vm), disks)) {
      throw new VirtxError("vm_busy", "its disks have just changed");
    }
    await endStaging(site, vm);
    return await task({ runstate, run, epoch: run ?? await stampOf(site, disks) });
  }, "capture");
}

export async function capture(site: Site, request: CaptureRequest): Promise<Capture> {
  const { vm, disks, bases, knownStamp } = request;
  const { result } = await whileReadable(site, request, async (readable) => {
    const xml = await site.hypervisor.definition(vm);
    const before = readTracking(xml);
    // Removing a bitmap changes the stamp where a file cannot keep its time.
    const keepsAll = before && knownStamp === readable.epoch && !await hasInternalSnapshots(site, disks);
    const tracking = keepsAll
      ? before
      : neededFor(before ?? UNTRACKED, bases, await pinnedCheckpoints(site, vm, disks));
    await dropCheckpoints(site, vm, disks, before ?? UNTRACKED, Object.keys(tracking.checkpoints));
    const capturing = new Capturing(site, request, readable, tracking, readMerges(xml));
    const begun = readable.run === undefined
      ? { result: await capturing.ofStopped() }
      : await capturing.ofGuest();
    if (!capturing.isMarked && !isSameData(before, tracking)) await writeTracking(site, vm, tracking);
    return begun;
  });
  return await result;
}

/** The steps of a capture that need the VM's lock. Fault points: `replication.` and `marked`, `staging`. */
class Capturing {
  /** Whether it has written the VM's mark. */
  isMarked: boolean = false;
  readonly #site: Site;
  #isStaged = false;
  readonly #request: CaptureRequest;
  readonly #readable: ReadableVm;
  readonly #tracking: Tracking;
  readonly #merges: readonly MergedBitmaps[];
  /** The new checkpoints are derived from it. */
  readonly #id = crypto.randomUUID();
  readonly #transferId = crypto.randomUUID();

  constructor(
    site: Site,
    request: CaptureRequest,
    readable: ReadableVm,
    tracking: Tracking,
    merges: readonly MergedBitmaps[],
  ) {
    this.#site = site;
    this.#request = request;
    this.#readable = readable;
    this.#tracking = tracking;
    this.#merges = merges;
  }

  /** The result is a promise if a large copy goes on without the lock. */
  async ofGuest(): Promise<{ readonly result: Capture | Promise<Capture> }> {
    const { hypervisor: { backups } } = this.#site;
    const { vm, disks } = this.#request;
    const at = performance.now();
    const untracked: SourceDisk[] = [];
    let changed = 0;
    for (const disk of disks) {
      const isTracked = await this.#isTracked(
        disk,
        (id) => backups.hasTracked(vm, bitmapOf(id), disk.target),
      );
      const bytes = isTracked
        ? await backups.changedBytes(vm, bitmapOf(this.#base(disk).checkpoint), disk.target) ?? disk.bytes
        : 0;
      changed += bytes;
      // A full pool pauses its guests. Changes that do not fit are found by comparison instead.
      const fits = bytes === 0 || await this.#promiseStage(disk, bytes);
      if (!isTracked || !fits) untracked.push(disk);
    }
    if (untracked.length > 0) return { result: await this.#compareRunning(untracked) };
    if (changed > 0) return await this.#stage(changed);
    return { result: { changes: [], bases: this.#basesAfter([]), instant: await this.#instant(at) } };
  }

  /** Returns whether there is room for the stage of a disk. It stays promised until the capture ends. */
  async #promiseStage({ path }: SourceDisk, bytes: number): Promise<boolean> {
    const { room } = this.#site.storage;
    const writtenMiB = (): Promise<number> => Promise.resolve(this.#isStaged ? Infinity : 0);
    const request = { key: `stage of ${path}`, mib: toMiB(bytes), writtenMiB };
    const promise = await room.promise(await room.poolOf(path), request).catch(ignoring("storage"));
    return this.#request.held.use(promise) !== undefined;
  }

  async ofStopped(): Promise<Capture> {
    const { hypervisor, storage, vms, work } = this.#site;
    const { vm, disks, bases, knownStamp, isSuspended } = this.#request;
    if (!isSuspended) await requireNoManagedSave(this.#site, vm);
    const instant = await this.#instant(performance.now());
    if (knownStamp === instant.epoch) {
      return { changes: [], bases, instant: { ...instant, stamp: knownStamp } };
    }
    await requireKnownLayers(storage.layers, await hypervisor.definition(vm));
    // Other tools, such as guestfish, do not take the VM's lock. So each disk gets its stamp before its
    // bitmap is read: a write is then either in what is sent, or changes the stamp.
    const stamps = new Map<SourceDisk, string>();
    const renewed: SourceDisk[] = [];
    for (const disk of disks) {
      stamps.set(disk, await stampOf(this.#site, [disk]));
      const recorded = await this.#recordedChanges(disk);
      if (recorded === undefined) this.#request.beforeComparison();
      if (recorded === undefined || await rangesMiB(recorded()) > 0) renewed.push(disk);
    }
    if (renewed.length > 0 && await isReadInPlace(this.#site, vm)) {
      work.requireFree(vm, "snapshot", vms.what(vm, VERB)); // it would have to add a bitmap
    }
    // Whatever is sent gets a new checkpoint, which an older copy of the file lacks.
    if (renewed.length > 0) await this.#mark(renewed);
    const changes: DiskChanges[] = [];
    for (const disk of renewed) {
      await storage.layers.content(disk.chain); // it refuses a header that names other files
      // QEMU could not revert to them. Without the bitmap, the disk is compared after its next change.
      if (!await hasInternalSnapshots(this.#site, [disk])) {
        await storage.layers.addBitmap(disk.top, bitmapOf(diskCheckpoint(this.#id, disk.key)));
      }
      stamps.set(disk, await stampOf(this.#site, [disk]));
      // Only now does the old bitmap have all that the new one lacks.
      const recorded = await this.#recordedChanges(disk);
      changes.push(...recorded ? [await this.#increment(disk, recorded)] : await this.#whole([disk]));
    }
    const stamp = [...stamps.values()].join();
    return { changes, bases: this.#basesAfter(renewed), instant: { ...instant, stamp } };
  }

  /** What the bitmap of a VM that is off has recorded, if that can be trusted. */
  async #recordedChanges(disk: SourceDisk): Promise<RecordedChanges | undefined> {
    const { checkpoint, origin } = this.#base(disk);
    let recorded: RecordedChanges | undefined;
    const isTracked = await this.#isTracked(disk, async (id) => {
      if (origin?.file !== disk.top) return false; // a disk is compared once after a snapshot
      const found = await this.#site.storage.layers.changes([disk.top], bitmapOf(id));
      if (id === checkpoint) recorded = found;
      return found !== undefined;
    });
    return isTracked ? recorded : undefined;
  }

  async #increment({ key, chain }: SourceDisk, recorded: RecordedChanges): Promise<DiskChanges> {
    const { storage, images } = this.#site;
    const content = await storage.layers.content(chain);
    const image = this.#request.held.use(await images.open(content, { access: "peek" }));
    // The bitmap also has what the guest has discarded, which takes no space.
    const mib = Math.min(content.physicalMiB, await rangesMiB(recorded()));
    return { key, image, basisMeanwhile: this.#transferId, pieces: markedPieces(image, recorded), mib };
  }

  /**
   * Reads the files under the running guest. Whatever it writes meanwhile may be read wrongly, but is in the
   * new bitmap, and so is corrected by the next capture.
   */
  async #compareRunning(disks: readonly SourceDisk[]): Promise<Capture> {
    const { hypervisor, monitor, freezes } = this.#site;
    const { vm, bases, signal } = this.#request;
    const { runstate } = this.#readable;
    if (monitor.ioPauses.has(vm)) throw new VirtxError("conflict", "an I/O error has paused it");
    this.#request.beforeComparison();
    await this.#mark(disks, { isLiveComparison: true });
    const track = (): Promise<void> => hypervisor.backups.track(vm, checkpointsOf(this.#id, disks));
    // A pause makes QEMU flush its tables, so the files show all that was written before the checkpoint.
    await (runstate === Runstate.running ? freezes.whileStill(vm, 2, track, { signal }) : track());
    await endStaging(this.#site, vm);
    const compared = Object.fromEntries(disks.map(({ key }) => [key, this.#transferId]));
    return { changes: await this.#whole(disks), bases: { ...bases, ...compared } };
  }

  async #whole(disks: readonly SourceDisk[]): Promise<readonly DiskChanges[]> {
    const { storage, images } = this.#site;
    const { held } = this.#request;
    const changes: DiskChanges[] = [];
    for (const { key, chain } of disks) {
      const image = held.use(await images.open(await storage.layers.content(chain), { access: "peek" }));
      // What a comparison writes is not covered by the old bitmap, should that ever come back.
      changes.push({ key, image, basisMeanwhile: "", pieces: undefined });
    }
    return changes;
  }

  async #stage(changedBytes: number): Promise<{ readonly result: Capture | Promise<Capture> }> {
    const site = this.#site;
    const { work, queue, vms, fault } = site;
    const { vm, disks, held, signal } = this.#request;
    const staged: StagedDisk[] = [];
    for (const disk of disks) {
      staged.push({
        ...disk,
        since: this.#base(disk).checkpoint,
        file: await createStage(site, disk, held),
      });
    }
    await this.#mark(disks);
    await using ending = new AsyncDisposableStack();
    ending.defer(() => endStaging(site, vm));
    const at = performance.now();
    const copied = await beginStaging(site, vm, staged, this.#id);
    const instant = await this.#instant(at);
    await fault?.("replication.staging");
    if (changedBytes <= SMALL_CHANGE_BYTES) {
      await copied(signal);
      return { result: await this.#fromStages(staged, instant) };
    }
    ending.move();
    const copy = async (): Promise<void> => {
      const origin = this.#request.isScheduled ? "schedule" : undefined;
      using staging = work.hold(vm, VERB, { kind: "staging", origin, deadlineMs: MIGRATION_DEADLINE_MS });
      try {
        await copied(AbortSignal.any([signal, staging.signal]));
      } finally {
        await queue.locked(vm, () => endStaging(site, vm));
        await vms.refresh(vm);
      }
    };
    return { result: awaitedLater(copy().then(() => this.#fromStages(staged, instant))) };
  }

  async #fromStages(
    staged: readonly StagedDisk[],
    instant: NonNullable<Capture["instant"]>,
  ): Promise<Capture> {
    const { tree, images } = this.#site;
    const { held, partial } = this.#request;
    this.#isStaged = true;
    const changes: DiskChanges[] = [];
    for (const { key, file, bytes } of staged) {
      const tables = await Qcow2Reader.open(tree.files, file);
      if (tables.isEmpty) continue;
      const image = held.use(await images.open({ file, format: "qcow2" }, { access: "peek" }));
      changes.push({
        key,
        image,
        basisMeanwhile: this.#transferId,
        pieces: stagedPieces(tables, bytes, partial.includes(key)),
        mib: toMiB(BLOCK_BYTES * ((await tree.files.lstat(file))?.blocks ?? 0)),
      });
    }
    return { changes, bases: this.#basesAfter(staged), instant };
  }

  async #instant(at: number): Promise<NonNullable<Capture["instant"]>> {
    return { at, epoch: this.#readable.epoch, state: await sourceState(this.#site, this.#request.vm) };
  }

  #base({ key }: SourceDisk): CopyBase {
    const { bases, partial } = this.#request;
    const base = copyBase(this.#tracking, key, mapped(bases, key) ?? "", partial.includes(key));
    return { ...base, origin: originAfter(this.#merges, base) };
  }

  /** @param renewed the disks with the new checkpoint. The others have not changed since their own */
  #basesAfter(renewed: readonly SourceDisk[]): Capture["bases"] {
    return Object.fromEntries([
      ...this.#request.disks.map((disk) => [disk.key, this.#base(disk).checkpoint]),
      ...renewed.map(({ key }) => [key, diskCheckpoint(this.#id, key)]),
    ]);
  }

  async #isTracked(disk: SourceDisk, hasBitmap: TrackedDisk["hasBitmap"]): Promise<boolean> {
    const { storage, log } = this.#site;
    const base = this.#base(disk);
    const why = await whyUntrusted(base, {
      chain: disk.chain,
      run: this.#readable.run,
      inodeOf: (file) => storage.paths.inodeOf(file),
      hasBitmap,
    }) ?? await this.#whyUnmergeable(disk, base);
    if (why !== undefined && base.origin !== undefined) {
      log.info("a disk has to be compared with its replica", { vm: this.#request.vm, disk: disk.path, why });
    }
    return why === undefined;
  }

  /** QEMU only combines the bitmaps of layers that have one size. */
  async #whyUnmergeable({ top, bytes }: SourceDisk, { origin }: CopyBase): Promise<string | undefined> {
    if (origin === undefined || origin.file === top) return undefined;
    const { capacity } = await this.#site.storage.disks.measure(origin.file);
    return capacity === bytes ? undefined : "it has grown since a snapshot";
  }

  /**
   * Records the new checkpoints before they exist, so that no bitmap is ever forgotten. A transfer leads from
   * each disk's checkpoint to the new one, but a comparison under the guest begins at the new one.
   */
  async #mark(
    disks: readonly SourceDisk[],
    { isLiveComparison }: { readonly isLiveComparison?: boolean } = {},
  ): Promise<void> {
    const { run } = this.#readable;
    const files = Object.fromEntries(disks.map(({ key, top }) => [key, top]));
    const byDisk = Object.fromEntries(disks.map((disk) => {
      const next = diskCheckpoint(this.#id, disk.key);
      const since = this.#base(disk).checkpoint;
      return [disk.key, isLiveComparison ? { since: next, run } : { since, until: next }];
    }));
    await writeTracking(this.#site, this.#request.vm, {
      ...await withCheckpoint(this.#site, this.#tracking, this.#id, files),
      transfers: { ...this.#tracking.transfers, [this.#transferId]: byDisk },
      ...run !== undefined && { isStaging: true },
    });
    this.isMarked = true;
    await this.#site.fault?.("replication.marked");
  }
}

async function* stagedPieces(tables: Qcow2Reader, bytes: number, isResumed: boolean): AsyncGenerator<Piece> {
  for (let start = 0; start < bytes; start += TABLE_WINDOW_BYTES) {
    for (const run of await tables.runs(start, Math.min(bytes, start + TABLE_WINDOW_BYTES))) {
      yield* piecesOf(run, run.at === undefined ? "zero" : isResumed ? "compare" : "send");
    }
  }
}

/** The replica may have much of what is marked, from a cycle that was interrupted. */
async function* markedPieces(image: OpenImage, recorded: RecordedChanges): AsyncGenerator<Piece> {
  for await (const ranges of recorded()) {
    for (const range of ranges) {
      const end = range.offset + range.length;
      for (const piece of differences(await image.data(range), [range])) {
        // The blocks with data may reach beyond the range.
        if (piece.offset >= range.offset && piece.offset < end) yield piece;
      }
    }
  }
}

/** @throws VirtxError conflict */
export async function requireNoManagedSave(
  { hypervisor }: Pick<Site, "hypervisor">,
  vm: string,
): Promise<void> {
  if (!(await hypervisor.kept(vm)).managedSave) return;
  throw new VirtxError("conflict", "it has a managed save image, so its disks are not complete");
}
