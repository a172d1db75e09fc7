// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Owns the snapshots from which a running VM is cloned, exported or backed up, until their overlays are gone.
 *
 *     take ─→ read by a copy ─→ released ─→ merged
 *
 * A copy calls `remove` when it ends, but it may hang on the pool that it writes to. So the owner watches the
 * overlays itself: it keeps their room reserved, ends the copy if that fails, and merges without waiting for
 * a copy that has been ended. After a crash or a migration, the VM's tree of snapshots shows what is left to
 * `recover`, on whichever host has the VM. model/storage/temporary_layers.ts hides all this from users.
 */
import { isDefect, logFailure, unlessDefect } from "../../diagnostics/defect.ts";
import { writtenDisks } from "../../domain_xml/checks/disk_files.ts";
import { mayBeUnfinished, readTree } from "../../domain_xml/copies/snapshots.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import { DRY_RUN } from "../../model/dry_run.ts";
import { Runstate } from "../../model/enums.ts";
import { errorDetail, isNoSpace, VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import { inNetworkPool } from "../../model/storage/disk_ref.ts";
import * as trees from "../../model/storage/snapshot_tree.ts";
import { temporaryLayers } from "../../model/storage/temporary_layers.ts";
import { onStorage } from "../../posix/storage_error.ts";
import { inBackground } from "../../std/background.ts";
import { delay } from "../../std/delay.ts";
import { alsoAbortedBy } from "../../std/notices.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { LiveRead } from "../changes/clones.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import type { RunningWork } from "../queue/queue.ts";
import { LayeredVm, type LayerState } from "./layered_vm.ts";
import { OverlayRoom, type OverlayRoomOptions } from "./overlay_room.ts";
import type { Snapshots, SnapshotsOptions } from "./snapshots.ts";
import { checkSnapshot, type SnapshotRequest, takeSnapshot } from "./taking.ts";
import { QUICK, Tidying } from "./tidying.ts";

export const ACTIVITIES = {
  backup: "backed up",
  clone: "cloned",
  export: "exported",
  template: "copied to a template",
} as const;

/** How often the overlays are checked. A copy that has been ended has about as long to merge them itself. */
const WATCH_MS = 2_000;
/** How long after a failed merge it is tried again, while a copy that hangs keeps the recovery out. */
const RETRY_MS = 60_000;

type Options = SnapshotsOptions & OverlayRoomOptions & {
  readonly monitor: Pick<HostMonitor, "domain">;
  readonly storage: Pick<Storage, "contents">;
  readonly snapshots: Pick<Snapshots, "tidy">;
};

type Request = Omit<LiveRead, "purpose"> & { readonly purpose?: keyof typeof ACTIVITIES | undefined };

/** The work that reads a temporary snapshot. */
export interface Copy {
  readonly running: RunningWork;
  /** Aborts when it is cancelled or interrupted. */
  readonly signal: AbortSignal;
}

export interface TakenSnapshot {
  readonly record: trees.SnapshotRecord;
  /**
   * The files of each disk, the top first, by the disk's path. The guest no longer writes to them. Read them
   * without locks: those of a qemu-img that hangs, or outlives a killed virtxd, would hold up the merge.
   */
  readonly chains: ReadonlyMap<string, readonly string[]>;
  /** That of the copy, which also aborts if the overlays run out of room. */
  readonly signal: AbortSignal;
  /** Throws if those files have changed, or are being merged. Call it after the copy. */
  readonly check: () => Promise<undefined>;
}

/** A copy that has not called {@link TemporarySnapshots.remove} yet. */
interface Reader extends Copy {
  readonly outOfRoom: AbortController;
  /** Set once it has been ended: when the merge begins without it, on the monotonic clock. */
  mergeAtMs?: number;
}

/** A VM whose overlays are watched. */
interface Watched {
  readonly room: OverlayRoom;
  reader?: Reader | undefined;
  /** The merge that has not waited for the reader. It never rejects. */
  merging?: Promise<void> | undefined;
}

/** The methods that check or take a snapshot need the VM's lock, and the others take it. */
export class TemporarySnapshots {
  readonly #o: Options;
  /** By the VM's UUID. */
  readonly #watched = new Map<string, Watched>();

  constructor(options: Options) {
    this.#o = options;
  }

  /** The dry run of {@link take}. @throws VirtxError why the guest cannot have one */
  async check({ uuid, verb, sources }: Request): Promise<void> {
    await using vm = await LayeredVm.open(this.#o, uuid, verb, [Runstate.running], DRY_RUN);
    await this.checkIn(vm, sources);
  }

  async checkIn(vm: LayeredVm, sources: readonly string[]): Promise<void> {
    await checkSnapshot(this.#o, vm, snapshotFor(await vm.read(), sources));
    await new OverlayRoom(this.#o, vm.uuid).require(sources.filter((path) => !inNetworkPool(path)));
  }

  /** The copy has to call {@link remove} afterwards, also if this fails. */
  async take(request: Request, copy: Copy): Promise<TakenSnapshot> {
    await using vm = await LayeredVm.open(this.#o, request.uuid, request.verb, [Runstate.running]);
    return await this.takeIn(vm, request, copy);
  }

  async takeIn(vm: LayeredVm, request: Request, copy: Copy): Promise<TakenSnapshot> {
    const o = this.#o;
    const { sources, verb, purpose, control, onSnapshot } = request;
    const state = await new Tidying(o, vm).prepare(QUICK);
    const outOfRoom = new AbortController();
    const signal = alsoAbortedBy(copy.signal, outOfRoom.signal);
    const watched = this.#watch(vm.uuid);
    watched.reader = { running: copy.running, signal, outOfRoom };
    await watched.room.require(sources.filter((path) => !inNetworkPool(path)));
    const options = snapshotFor(state, sources, purpose);
    const onCreated: SnapshotRequest["onCreated"] = (chains) => watched.room.reserve(chains);
    await takeSnapshot(o, vm, state, { ...options, onCreated }, undefined, control);
    await onSnapshot?.();
    const { tree } = await vm.read();
    const record = tree.snapshots.find(({ name }) => name === options.name);
    if (record === undefined) throw new VirtxError("conflict", msg`other tools have changed it meanwhile`);
    const chains = new Map(
      Object.entries(record.layers).map(([disk, id]) => [disk, trees.chainOf(tree, { disk, id })]),
    );
    // virsh, or a host that has taken the VM over, may merge into these files.
    const stamp = async (): Promise<string> =>
      (await Promise.all([...chains.values()].flat().map((file) => o.storage.contents.stamp(file)))).join();
    const before = await stamp();
    const check = async (): Promise<undefined> => {
      const isSame = await stamp() === before;
      signal.throwIfAborted();
      if (isSame) return;
      const why = msg`its snapshot changed while it was copied; try again`;
      throw new VirtxError("conflict", msg`Cannot ${o.vms.what(vm.uuid, verb)}: ${why}`);
    };
    return { record, chains, signal, check };
  }

  /**
   * Says that a copy has ended, and merges its overlays. A failure is a warning, since the recovery repeats
   * the merge. So it does for a copy that has been interrupted: whoever has done that goes first.
   * @param isQueued whether the copy still has its place in the queue, which keeps the next one out. It then
   * goes on as work of the kind `snapshot`
   */
  async remove(
    uuid: string,
    running: RunningWork,
    { control, isQueued }: { readonly control?: OperationControl | undefined; readonly isQueued: boolean },
  ): Promise<void> {
    const watched = this.#watched.get(uuid);
    // A copy that has hung may return while a later one is reading.
    if (watched?.reader?.running !== running) return;
    watched.reader = undefined;
    await watched.merging;
    if (isQueued && (running.signal.aborted || this.#o.work.isClosing)) return;
    try {
      if (isQueued) await running.requeue("snapshot");
      await this.#merge(uuid, isQueued ? running : undefined);
    } catch (error) {
      if (isDefect(error)) throw error;
      control?.warn(msg`the temporary overlays are merged later: ${errorDetail(error)}`);
    }
  }

  /** Merges the overlays that no copy reads any more, if there are any. @throws VmBusy if one does */
  async recover(uuid: string): Promise<void> {
    if (temporaryLayers(readTree(await this.#o.hypervisor.definition(uuid))).length === 0) return;
    this.#watch(uuid);
    await this.#merge(uuid);
  }

  async #merge(uuid: string, within?: RunningWork): Promise<void> {
    const { monitor, snapshots } = this.#o;
    await this.#watched.get(uuid)?.room.dropBallast();
    if (mayBeUnfinished(monitor.domain(uuid)?.xml)) await snapshots.tidy(uuid, within);
  }

  #watch(uuid: string): Watched {
    return this.#watched.getOrInsertComputed(uuid, () => {
      const watched: Watched = { room: new OverlayRoom(this.#o, uuid) };
      inBackground(this.#watchUntilMerged(uuid, watched));
      return watched;
    });
  }

  async #watchUntilMerged(uuid: string, watched: Watched): Promise<void> {
    const { monitor, work, log } = this.#o;
    for (let isOver = false; !isOver;) {
      await delay(WATCH_MS, work.closing).catch(() => {});
      if (work.isClosing) break;
      const { reader } = watched;
      // Others report a libvirt or a pool that fails.
      const hasOverlays = monitor.domain(uuid) !== undefined && await this.#keepRoom(uuid, watched)
        .catch(unlessDefect(log, "cannot check the room of temporary overlays", { vm: uuid }));
      this.#mergeIfEnded(uuid, watched);
      isOver = hasOverlays === false && !reader && !watched.reader;
    }
    this.#watched.delete(uuid);
    await watched.room.dropBallast();
  }

  /** Returns whether the VM has temporary overlays. */
  async #keepRoom(uuid: string, { room, reader }: Watched): Promise<boolean> {
    const overlays = temporaryLayers(readTree(await this.#o.hypervisor.definition(uuid))).map(trees.fileOf);
    if (overlays.length === 0) return false;
    try {
      await onStorage(
        msg`the pool of its disks is too full for its temporary overlays`,
        () => room.extend(overlays),
      );
    } catch (error) {
      if (!isNoSpace(error)) throw error;
      reader?.outOfRoom.abort(error);
    }
    return true;
  }

  #mergeIfEnded(uuid: string, watched: Watched): void {
    const { reader } = watched;
    if (!reader?.signal.aborted || watched.merging) return;
    reader.mergeAtMs ??= performance.now() + WATCH_MS / 2;
    if (performance.now() < reader.mergeAtMs) return;
    watched.merging = this.#merge(uuid, reader.running).catch((error) =>
      logFailure(this.#o.log, "warn", "cannot merge the overlays of a copy that hangs", error, { vm: uuid })
    ).finally(() => {
      reader.mergeAtMs = performance.now() + RETRY_MS;
      watched.merging = undefined;
    });
  }
}

/** A snapshot of only the disks that are copied. */
function snapshotFor(
  { xml, live = xml }: LayerState,
  sources: readonly string[],
  purpose: Request["purpose"] = "clone",
): SnapshotRequest {
  return {
    name: `${purpose}-${crypto.randomUUID().slice(0, 8)}`,
    description: `Temporary, while it is being ${ACTIVITIES[purpose]}`,
    memory: false,
    exclude: [...writtenDisks(xml), ...writtenDisks(live)].filter((path) => !sources.includes(path)),
    isTemporary: true,
  };
}
