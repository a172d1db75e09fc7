// SPDX-License-Identifier: GPL-2.0-or-later
/** Finds what the replica lacks of a VM, and opens the files from which that is read. */
import { OFF } from "../../../../model/cluster/desired_state.ts";
import { DRY_RUN } from "../../../../model/dry_run.ts";
import { Runstate } from "../../../../model/enums.ts";
import { ignoring, VirtxError } from "../../../../model/error.ts";
import { awaitedLater } from "../../../../std/background.ts";
import { isSameData } from "../../../../std/json.ts";
import { toMiB } from "../../../../storage/drivers/driver.ts";
import { Qcow2Reader } from "../../../../storage/qcow2_reader.ts";
import { requireKnownLayers } from "../../../../vm/changes/layered_disks.ts";
import { whileStill } from "../../../../vm/guest/freezes.ts";
import { differences, type Piece, piecesOf } from "../../model/pieces.ts";
import { mapped } from "../../model/settings.ts";
import type { OpenImage } from "../nbd/images.ts";
import type { Site } from "../common/site.ts";
import {
  dropCheckpoints,
  type SourceDisk,
  sourceDisks,
  type SourceState,
  sourceState,
  stampOf,
} from "./disks.ts";
import { beginStaging, createStage, endStaging, type StagedDisk } from "./staging.ts";
import { bitmapOf, readTracking, type Tracking, writeTracking } from "../common/tracking.ts";

const VERB = "replicate";
/** Up to this much is staged under the VM's lock, so that other operations wait instead of being refused. */
const SMALL_CHANGE_BYTES = 256 << 20;
/** How long a migration waits for a larger copy before it ends that. */
const GIVE_WAY_MS = 60_000;
const TABLE_WINDOW_BYTES = 4 * 2 ** 30;

/** A disk of which something is sent. */
export interface DiskChanges {
  readonly key: string;
  readonly image: OpenImage;
  /** What has changed. Undefined if that is unknown, so that the whole disk is compared. */
  readonly pieces: AsyncIterable<Piece> | undefined;
}

export interface Capture {
  readonly changes: readonly DiskChanges[];
  /** The checkpoint of each disk once the changes have arrived, by its key. */
  readonly bases: Readonly<Record<string, string>>;
  /** What makes a point of the changes. Undefined if they are not of one instant. */
  readonly instant?: {
    /** On the monotonic clock. */
    readonly at: number;
    readonly state: SourceState;
    /** For a VM that is off. The changes are only of one instant if its disks still have this stamp. */
    readonly stamp?: string;
  };
}

export interface CaptureRequest {
  readonly vm: string;
  /** As the replica knows them. */
  readonly disks: readonly SourceDisk[];
  readonly bases: Readonly<Record<string, string>>;
  /** Whether the replica may have some of the changes already. */
  readonly isResumed: boolean;
  /** The stamp of stopped disks that the replica is known to equal. */
  readonly knownStamp: string | undefined;
  /** Called before whole disks are compared. May throw to put that off. */
  readonly beforeComparison: () => void;
  /** Gets the open files. */
  readonly held: AsyncDisposableStack;
  readonly signal: AbortSignal;
}

export async function capture(site: Site, request: CaptureRequest): Promise<Capture> {
  const { hypervisor, vms, work, runs, holders } = site;
  const { vm, disks, bases, signal } = request;
  const { result } = await work.onStorage(vm, VERB, async () => {
    runs.requireNone(vm, vms.what(vm, VERB));
    const { runstate } = await vms.require(vm, VERB, [Runstate.running, Runstate.paused, ...OFF]);
    const isOff = !await hypervisor.isActive(vm);
    await (isOff ? holders.requireIdle(vm, VERB, DRY_RUN) : holders.require(vm, VERB, DRY_RUN));
    if (!isSameData(await sourceDisks(site, vm), disks)) {
      throw new VirtxError("vm_busy", "its disks have just changed");
    }
    await endStaging(site, vm);
    const before = readTracking(await hypervisor.definition(vm));
    const checkpoints = await dropCheckpoints(
      site,
      vm,
      disks,
      before ?? { checkpoints: {} },
      Object.values(bases),
    );
    const capturing = new Capturing(site, request, checkpoints);
    const begun = isOff ? { result: await capturing.ofStopped() } : await capturing.ofGuest(runstate);
    if (!capturing.isMarked && !isSameData(before, { checkpoints })) {
      await writeTracking(site, vm, { checkpoints });
    }
    return begun;
  }, { signal });
  return await result;
}

/** The steps of a capture that need the VM's lock. Fault points: `replication.` and `marked`, `staging`. */
class Capturing {
  /** Whether it has written the VM's mark. */
  isMarked: boolean = false;
  readonly #site: Site;
  readonly #request: CaptureRequest;
  readonly #checkpoints: Tracking["checkpoints"];
  readonly #id = crypto.randomUUID();

  constructor(site: Site, request: CaptureRequest, checkpoints: Tracking["checkpoints"]) {
    this.#site = site;
    this.#request = request;
    this.#checkpoints = checkpoints;
  }

  /** The result is a promise if a large copy goes on without the lock. */
  async ofGuest(runstate: Runstate): Promise<{ readonly result: Capture | Promise<Capture> }> {
    const { hypervisor, storage } = this.#site;
    const { vm, disks, bases } = this.#request;
    const at = performance.now();
    const untracked: SourceDisk[] = [];
    let changed = 0;
    for (const disk of disks) {
      const bitmap = bitmapOf(mapped(bases, disk.key) ?? "");
      // Once the file in which a bitmap began has left the chain, its first part is gone unnoticed.
      const isTracked = disk.chain.includes(this.#origin(disk)) &&
        await hypervisor.backups.hasTracked(vm, bitmap, disk.target);
      const bytes = isTracked
        ? await hypervisor.backups.changedBytes(vm, bitmap, disk.target) ?? disk.bytes
        : 0;
      changed += bytes;
      // A full pool pauses its guests. Changes that do not fit are found by comparison instead.
      const fits = bytes === 0 ||
        await storage.layers.requireRoom(disk.path, toMiB(changed)).then(() => true, ignoring("storage"));
      if (!isTracked || !fits) untracked.push(disk);
    }
    if (untracked.length > 0) return { result: await this.#compareRunning(untracked, runstate) };
    if (changed > 0) return await this.#stage(changed);
    return { result: { changes: [], bases, instant: { at, state: await sourceState(this.#site, vm) } } };
  }

  async ofStopped(): Promise<Capture> {
    const { hypervisor, storage, images } = this.#site;
    const { vm, disks, bases, knownStamp, held } = this.#request;
    if ((await hypervisor.kept(vm)).managedSave) {
      throw new VirtxError("conflict", "it has a managed save image, so its disks are not complete");
    }
    const instant = { at: performance.now(), state: await sourceState(this.#site, vm) };
    if (knownStamp === await stampOf(this.#site, disks)) {
      return { changes: [], bases, instant: { ...instant, stamp: knownStamp } };
    }
    await requireKnownLayers(storage.layers, await hypervisor.definition(vm));
    const changes: DiskChanges[] = [];
    const untracked: SourceDisk[] = [];
    for (const disk of disks) {
      const use = { access: "peek", bitmap: bitmapOf(mapped(bases, disk.key) ?? "") } as const;
      // qemu-nbd only reads the bitmap of one file.
      const image = this.#origin(disk) === disk.top &&
        await images.open(await storage.layers.content(disk.chain), use).catch(ignoring("storage"));
      if (image) changes.push({ key: disk.key, image: held.use(image), pieces: markedPieces(image) });
      else untracked.push(disk);
    }
    if (untracked.length > 0) {
      this.#request.beforeComparison();
      await this.#mark(untracked);
      for (const { chain } of untracked) {
        await storage.qemuImg.bitmap((await storage.layers.content(chain)).file, "add", bitmapOf(this.#id));
      }
    }
    const whole = await this.#whole(untracked);
    const stamp = await stampOf(this.#site, disks);
    return { changes: [...changes, ...whole.changes], bases: whole.bases, instant: { ...instant, stamp } };
  }

  /**
   * Reads the files under the running guest. Whatever it writes meanwhile may be read wrongly, but is in the
   * new bitmap, and so is corrected by the next capture.
   */
  async #compareRunning(disks: readonly SourceDisk[], runstate: Runstate): Promise<Capture> {
    const { hypervisor, monitor } = this.#site;
    const { vm } = this.#request;
    if (monitor.ioPauses.has(vm)) throw new VirtxError("conflict", "an I/O error has paused it");
    this.#request.beforeComparison();
    await this.#mark(disks, true);
    const track = (): Promise<void> =>
      hypervisor.backups.track(vm, bitmapOf(this.#id), disks.map(({ target }) => target));
    // A pause makes QEMU flush its tables, so the files show all that was written before the checkpoint.
    await (runstate === Runstate.running ? whileStill(this.#site, vm, 2, track) : track());
    await endStaging(this.#site, vm);
    return await this.#whole(disks);
  }

  async #whole(disks: readonly SourceDisk[]): Promise<Capture> {
    const { storage, images } = this.#site;
    const { bases, held } = this.#request;
    const changes: DiskChanges[] = [];
    for (const { key, chain } of disks) {
      const image = held.use(await images.open(await storage.layers.content(chain), { access: "peek" }));
      changes.push({ key, image, pieces: undefined });
    }
    return { changes, bases: { ...bases, ...Object.fromEntries(disks.map(({ key }) => [key, this.#id])) } };
  }

  async #stage(changedBytes: number): Promise<{ readonly result: Capture | Promise<Capture> }> {
    const site = this.#site;
    const { runs, locks, vms, fault } = site;
    const { vm, disks, bases, held, signal } = this.#request;
    const staged: StagedDisk[] = [];
    for (const disk of disks) {
      staged.push({
        ...disk,
        since: mapped(bases, disk.key) ?? "",
        file: await createStage(site, disk, held),
      });
    }
    await this.#mark(disks, true);
    await using ending = new AsyncDisposableStack();
    ending.defer(() => endStaging(site, vm));
    const at = performance.now();
    const copied = await beginStaging(site, vm, staged, this.#id);
    const instant = { at, state: await sourceState(site, vm) };
    await fault?.("replication.staging");
    if (changedBytes <= SMALL_CHANGE_BYTES || runs.has(vm)) {
      await copied(signal);
      return { result: await this.#fromStages(staged, instant) };
    }
    ending.move();
    const copy = async (stopped: AbortSignal): Promise<void> => {
      try {
        await copied(AbortSignal.any([signal, stopped]));
      } finally {
        await locks.run(vm, () => endStaging(site, vm));
        await vms.refresh(vm);
      }
    };
    const running = runs.run(vm, GIVE_WAY_MS, copy, "replicated");
    return { result: awaitedLater(running.then(() => this.#fromStages(staged, instant))) };
  }

  async #fromStages(
    staged: readonly StagedDisk[],
    instant: NonNullable<Capture["instant"]>,
  ): Promise<Capture> {
    const { tree, images } = this.#site;
    const { held, isResumed } = this.#request;
    const changes: DiskChanges[] = [];
    for (const { key, file, bytes } of staged) {
      const tables = await Qcow2Reader.open(tree.files, file);
      if (tables.isEmpty) continue;
      const image = held.use(await images.open({ file, format: "qcow2" }, { access: "peek" }));
      changes.push({ key, image, pieces: stagedPieces(tables, bytes, isResumed) });
    }
    return { changes, bases: Object.fromEntries(staged.map(({ key }) => [key, this.#id])), instant };
  }

  /** The file in which the bitmap of a disk's basis began. Empty if this VM has no such bitmap. */
  #origin({ key }: SourceDisk): string {
    return mapped(this.#checkpoints[mapped(this.#request.bases, key) ?? ""] ?? {}, key) ?? "";
  }

  /** Records the new checkpoint before it exists, so that no bitmap is ever forgotten. */
  async #mark(disks: readonly SourceDisk[], isStaging?: true): Promise<void> {
    const files = Object.fromEntries(disks.map(({ key, top }) => [key, top]));
    const checkpoints = { ...this.#checkpoints, [this.#id]: files };
    await writeTracking(this.#site, this.#request.vm, { checkpoints, isStaging });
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

/** The bitmap of a stopped VM is not reset, so the replica may have much of what it marks. */
async function* markedPieces(image: OpenImage): AsyncGenerator<Piece> {
  for await (const range of image.changes()) {
    const end = range.offset + range.length;
    for (const piece of differences(await image.data(range), [range])) {
      // The blocks with data may reach beyond the range.
      if (piece.offset >= range.offset && piece.offset < end) yield piece;
    }
  }
}
