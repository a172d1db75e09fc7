// SPDX-License-Identifier: GPL-2.0-or-later
import { isDefect, logFailure, unlessDefect } from "../../diagnostics/defect.ts";
import type { Health } from "../../diagnostics/health.ts";
import { declaredChain } from "../../domain_xml/checks/disk_files.ts";
import { guestTarget } from "../../domain_xml/live/plan.ts";
import { readStreams, withoutBases, withStreams } from "../../domain_xml/copies/streams.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import { OFF } from "../../model/cluster/desired_state.ts";
import { Runstate } from "../../model/enums.ts";
import { errorDetail, VirtxError } from "../../model/error.ts";
import { joined, mention, type MessageLike, msg } from "../../model/message.ts";
import type { DiskStream } from "../../model/disk_stream.ts";
import { onStorage } from "../../posix/storage_error.ts";
import { awaitedLater } from "../../std/background.ts";
import { delay } from "../../std/delay.ts";
import { alsoAbortedBy } from "../../std/notices.ts";
import { settlesWithin } from "../../std/timeout.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { VmWork } from "../changes/work.ts";
import { endPause, whilePaused } from "../owed/pauses.ts";
import type { VmHooks } from "../interfaces/hooks.ts";
import { isTransient } from "../operations/collision.ts";
import type { OperationControl, OperationProgress } from "../operations/operation_handle.ts";
import { redefine } from "../ownership/redefine.ts";
import { LayeredVm, type LayeredVmOptions } from "../snapshots/layered_vm.ts";
import { StreamRoom } from "./stream_room.ts";
import { locateVm, type WhereaboutsOptions } from "./whereabouts.ts";
import { chainsIn } from "../../domain_xml/copies/snapshots.ts";

export interface StreamRunOptions extends LayeredVmOptions {
  readonly monitor: HostMonitor;
  readonly inventory: WhereaboutsOptions["inventory"];
  readonly registry: LayeredVmOptions["registry"] & WhereaboutsOptions["registry"];
  readonly storage: Storage;
  readonly work: VmWork;
  readonly hooks: Pick<VmHooks, "streamSources">;
  readonly health?: Health | undefined;
}

const VERB = "copy the disks of";
const MIB = 2 ** 20;
const POLL_MS = 500;
const WATCH_MS = 2_000;
const ELSEWHERE_POLL_MS = 2_000;
const TRANSIT_MS = 15_000;
const RETRY_MAX_MS = 60_000;
/** A restart, also by HA, should not find the VM's lease taken. */
const OFF_GRACE_MS = 5_000;
/** What is copied under the lock of a VM that is off. A start waits for it. */
const BATCH_MIB = 128;
const WITH_GUEST: readonly Runstate[] = [Runstate.running, Runstate.paused];

/**
 * Works on a VM's streams until it has none, and retries whatever fails. It takes the VM's lock
 * only for short steps, so the VM can be started, stopped, migrated and deleted meanwhile.
 */
export class StreamRun {
  /** By stream ID. Each resolves when its result is in the definition. */
  readonly #verifications = new Map<string, Promise<void>>();
  /** In bytes, by stream ID. */
  readonly #positions = new Map<string, { done: number; readonly total: number }>();
  readonly #completed = new Set<string>();
  readonly #damage = new Set<string>();
  /** The paths of disks that were deleted or detached before they were complete. */
  readonly #abandoned: string[] = [];
  readonly #room: StreamRoom;
  readonly #ended = new AbortController();
  readonly #signal: AbortSignal;
  #waitsFor: string | undefined;
  /** The VM's definition at the last review. */
  #seen: string | undefined;
  #missingSince: number | undefined;
  #failures = 0;
  #watchedAt = performance.now();

  constructor(
    private readonly o: StreamRunOptions,
    private readonly vm: string,
    private readonly control: OperationControl,
    private readonly onDamage: () => void,
  ) {
    this.#signal = alsoAbortedBy(o.work.closing, this.#ended.signal);
    this.#room = new StreamRoom(o, vm);
  }

  /**
   * Ends when the VM's disks no longer need their sources, on whichever host that is. Users wait for that
   * before they remove a source.
   * @param xml the definition with which it begins
   * @throws VirtxError conflict: a source is damaged; cancelled: a disk was given up; shutting_down
   */
  async finish(xml: string | undefined): Promise<void> {
    this.control.follow(() => this.#progress());
    this.#seen = xml;
    try {
      for (let isOver = false; !isOver;) {
        const [stream] = this.#streams;
        await onStorage(this.#cannot, async () => {
          if (stream) return await this.#fill(stream);
          isOver = await this.#isOver();
        }).catch((error) => this.#backOff(error));
      }
    } finally {
      this.#ended.abort(new VirtxError("cancelled", msg`the copy has ended`));
      this.#recovered();
      this.#room.endPause();
      await Promise.allSettled(this.#verifications.values());
    }
    if (this.#damage.size > 0) throw new VirtxError("conflict", [...this.#damage].join("; "));
    if (this.#abandoned.length === 0) return;
    const disks = joined(this.#abandoned.map((path) => msg`"${mention.path(path)}"`), ", ");
    throw new VirtxError(
      "cancelled",
      msg`the unfinished ${disks} left the VM, and is useless without its source`,
    );
  }

  /** Call it while the VM has no stream on this host. It waits a little if the answer is no. */
  async #isOver(): Promise<boolean> {
    const { work, vms, monitor } = this.o;
    this.#room.endPause();
    // A disk that is just being moved has no mark for a moment.
    if (monitor.domain(this.vm)) await work.exclusively(this.vm, VERB, () => vms.refresh(this.vm));
    const found = await locateVm(this.o, this.vm);
    if (found === undefined && await this.#mayBeInTransit()) {
      await delay(POLL_MS, this.#signal);
      return false;
    }
    if (found) this.#missingSince = undefined;
    if (found === undefined || found.xml !== undefined) {
      await this.#review(found?.xml);
      if (readStreams(found?.xml).streams.length === 0) return true;
    }
    if (this.#streams.length > 0) return false;
    this.#recovered();
    this.#waitsFor = `the copy on host "${found?.hostName}", which has the VM now`;
    await delay(ELSEWHERE_POLL_MS, this.#signal);
    this.#waitsFor = undefined;
    return false;
  }

  /** For a moment, no host may show a VM that migrates. Its disks are then still in place. */
  async #mayBeInTransit(): Promise<boolean> {
    const [stream] = readStreams(this.#seen).streams;
    this.#missingSince ??= performance.now();
    return stream !== undefined && performance.now() - this.#missingSince < TRANSIT_MS &&
      await this.o.storage.files.exists(stream.path);
  }

  /**
   * Finds out what has become of the streams that the VM no longer has.
   * @param xml undefined if the VM is gone
   */
  async #review(xml: string | undefined): Promise<void> {
    const before = this.#seen;
    const { streams, damaged } = readStreams(xml);
    const disks = chainsIn(xml ?? before ?? "");
    // A disk that was moved or restored again has a successor.
    const hasLostDisks = xml === undefined || disks.size < chainsIn(before ?? xml).size;
    for (const stream of readStreams(before).streams) {
      if (streams.some(({ id }) => id === stream.id)) continue;
      const damage = damaged.find(({ path }) => path === stream.path);
      if (damage) this.#damage.add(damage.reason);
      if (this.#completed.has(stream.id) || (xml !== undefined && disks.has(stream.path))) continue;
      await this.o.storage.streamPins.withdraw(stream);
      if (hasLostDisks) this.#abandoned.push(stream.path);
    }
    this.#seen = xml;
  }

  /** Returns early if the VM changes meanwhile. */
  async #fill(stream: DiskStream): Promise<void> {
    const { hypervisor, storage, fault } = this.o;
    const files = await storage.streamFiles();
    if (this.#xml !== undefined && this.#xml !== this.#seen && this.#has(stream)) {
      await this.#review(this.#xml);
    }
    if (readStreams(this.#xml).isPaused) await this.#locked([...OFF, ...WITH_GUEST], () => this.#unpause());
    for (const one of this.#streams.filter(({ id }) => !this.#positions.has(id))) {
      await this.#room.promise(one); // the overlay may have another path or VM by now
      this.#positions.set(one.id, { done: 0, total: await files.sizeBytes(one) });
    }
    const hasGuest = await this.#waitForGuest();
    const verification = this.#verifications.get(stream.id) ?? awaitedLater(this.#verify(stream));
    this.#verifications.set(stream.id, verification);
    if (!await (hasGuest ? this.#pull(stream) : this.#copy(stream))) {
      return await delay(POLL_MS, this.#signal);
    }
    await fault?.("stream.copied");
    if (hasGuest && await this.#hasGaps(stream)) await this.#flush();
    if (await this.#hasGaps(stream)) {
      if (!await hypervisor.isActive(this.vm) || await this.#pullTarget(stream)) return;
      throw new VirtxError(
        "conflict",
        msg`"${mention.path(stream.path)}" lacks data; stop the VM, and start it with virtx`,
      );
    }
    this.#room.endPause();
    await files.sync(stream);
    this.#advance(stream, 1);
    while (!await settlesWithin(POLL_MS, verification)) {
      this.#waitsFor = "the verification of the source";
      if (!this.#has(stream)) return;
    }
    await verification;
    if (this.#needsWatching(stream)) await this.#verify(stream);
    await this.#complete(stream);
  }

  /** Notices early that a source has changed. One that cannot be read now is checked after its copy. */
  async #watch(): Promise<void> {
    if (performance.now() - this.#watchedAt < WATCH_MS) return;
    this.#watchedAt = performance.now();
    for (const stream of this.#streams.filter((one) => this.#needsWatching(one))) {
      await onStorage(this.#cannot, () => this.#verify(stream)).catch((error) => {
        if (isDefect(error)) throw error;
      });
    }
  }

  #needsWatching({ source, path }: DiskStream): boolean {
    return this.o.hooks.streamSources.get(source)?.mayChange === true &&
      !readStreams(this.#xml).damaged.some((disk) => disk.path === path);
  }

  async #waitForGuest(): Promise<boolean> {
    for (let waitedMs = 0; waitedMs < OFF_GRACE_MS; waitedMs += POLL_MS) {
      if (await this.o.hypervisor.isActive(this.vm)) return true;
      await delay(POLL_MS, this.#signal);
    }
    return false;
  }

  /** Has QEMU copy. Returns whether the guest has let go of the base. */
  async #pull(stream: DiskStream): Promise<boolean> {
    const { hypervisor: { mirrors }, vms, work, fault } = this.o;
    if (await this.#pullTarget(stream) && await this.#room.allowedMiB(stream) === 0) {
      return await this.#pause(stream);
    }
    let speedMiB = await this.#room.speedMiB(stream);
    const target = await this.#locked(WITH_GUEST, async () => {
      const target = await this.#pullTarget(stream);
      if (target === undefined) return undefined;
      // An earlier virtxd may have begun it, and slowed it down.
      await mirrors.pull(this.vm, target, speedMiB ?? stream.bandwidth);
      return target;
    });
    if (target === undefined) return this.#has(stream);
    await fault?.("stream.pulling");
    for (let ms = 10;; ms = Math.min(2 * ms, POLL_MS)) {
      const { isPull, done, total } = await mirrors.progress(this.vm, target);
      if (!isPull) break;
      this.#advance(stream, total && done / total);
      const wantedMiB = await this.#room.speedMiB(stream);
      if (wantedMiB === undefined) return await this.#pause(stream);
      if (wantedMiB !== speedMiB) await mirrors.limit(this.vm, target, wantedMiB);
      speedMiB = wantedMiB;
      await this.#watch();
      await delay(ms, this.#signal);
    }
    // A migration that has ended the job shows once it has given up the lock.
    await work.exclusively(this.vm, VERB, () => vms.require(this.vm, VERB, WITH_GUEST));
    await mirrors.afterPull(this.vm);
    if (await this.#pullTarget(stream) === undefined) return this.#has(stream);
    throw new VirtxError("storage", msg`QEMU has stopped copying "${stream.base}": a pool is full or fails`);
  }

  /** Ends QEMU's job, which then stays so if virtxd dies. It cannot wait for the VM's lock. */
  async #pause(stream: DiskStream): Promise<false> {
    const target = await this.#pullTarget(stream);
    if (target) await this.o.hypervisor.mirrors.stopPull(this.vm, target);
    await this.#watch();
    await delay(WATCH_MS, this.#signal);
    return false;
  }

  /** libvirt's name for the disk, as long as the guest reads its base. */
  async #pullTarget({ path }: DiskStream): Promise<string | undefined> {
    const live = await this.o.hypervisor.liveXml(this.vm);
    return declaredChain(live, path).length > 1 ? guestTarget(live, path) : undefined;
  }

  /** Copies while the VM is off. Returns whether it has reached the end, and the VM still has the stream. */
  async #copy(stream: DiskStream): Promise<boolean> {
    const files = await this.o.storage.streamFiles();
    const { bandwidth, id } = stream;
    const batchMiB = Math.min(BATCH_MIB, bandwidth || Infinity, await this.#room.allowedMiB(stream));
    if (batchMiB === 0) return false;
    for await (const ranges of files.missing(stream, batchMiB * MIB)) {
      if (await this.#room.allowedMiB(stream) < batchMiB) return false;
      const dataMiB = ranges.reduce((sum, { length }) => sum + length, 0) / MIB;
      const due = performance.now() + (bandwidth && 1_000 * dataMiB / bandwidth);
      await this.#locked(
        OFF,
        async () => this.#has(stream) && await files.copy(stream, ranges, this.#signal),
      );
      if (!this.#has(stream)) break;
      this.#advance(stream, (ranges.at(-1)?.offset ?? 0) / (this.#positions.get(id)?.total ?? 1));
      await this.#watch();
      await delay(Math.max(0, due - performance.now()), this.#signal);
    }
    return this.#has(stream);
  }

  async #hasGaps(stream: DiskStream): Promise<boolean> {
    return !(await (await this.o.storage.streamFiles()).missing(stream, 1).next()).done;
  }

  /** QEMU keeps the last tables in memory until the guest flushes. libvirt can only force that by a pause. */
  async #flush(): Promise<void> {
    const onPaused = async (): Promise<void> => await this.o.fault?.("stream.paused");
    await this.#locked(
      [Runstate.running],
      () => whilePaused(this.o, this.vm, "the copy of its disks", onPaused),
    );
  }

  /** Ends the pause in which 0.5.0 was killed. */
  async #unpause(): Promise<void> {
    await endPause(this.o, this.vm);
    await this.#edit((xml) => withStreams(xml, { isPaused: undefined }));
  }

  /** The copy goes on after damage, because it is the only way to keep what the guest has written. */
  async #verify(stream: DiskStream): Promise<void> {
    const { id, path, source } = stream;
    try {
      const flaw = await (this.o.hooks.streamSources.get(source)?.verify(stream, this.#signal) ??
        Promise.reject(
          new VirtxError("conflict", msg`this version cannot verify a source of kind "${source}"`),
        ));
      if (flaw === undefined) return;
      const reason = `disk "${path}" may have wrong data: ${flaw}`;
      this.#damage.add(reason);
      await this.#locked([...OFF, ...WITH_GUEST], async (vm) => {
        if (!this.#has(stream)) return;
        const others = readStreams(vm.domain.xml).damaged.filter((disk) => disk.path !== path);
        await this.#edit((xml) => withStreams(xml, { damaged: [...others, { path, reason }] }));
      });
      this.onDamage();
    } catch (error) {
      this.#verifications.delete(id);
      throw error;
    }
  }

  /** The pin goes last: until the registry has lost the mark, another host would start with the base. */
  async #complete(stream: DiskStream): Promise<void> {
    const { hypervisor, storage, log, fault } = this.o;
    const { id, path } = stream;
    const files = await storage.streamFiles();
    await this.#locked([...OFF, ...WITH_GUEST], async (vm) => {
      const isOff = OFF.includes(vm.domain.runstate);
      if (!this.#has(stream) || (!isOff && await this.#pullTarget(stream))) return;
      if (isOff) await files.detach(stream);
      else await hypervisor.mirrors.afterPull(this.vm); // it may have ended while no virtxd ran
      await files.sync(stream);
      await fault?.("stream.detached");
      await this.#edit((xml) =>
        withStreams(withoutBases(xml, [path]), {
          streams: readStreams(xml).streams.filter((one) => one.id !== id),
        })
      );
      this.#completed.add(id);
      await fault?.("stream.unmarked");
      await vm.record(await hypervisor.definition(this.vm));
      await onStorage(this.#cannot, () => files.release(stream))
        .catch(unlessDefect(log, "cannot release the source of a disk", { path }));
      log.info("disk copied in the background", { vm: this.vm, path });
    });
  }

  async #backOff(error: unknown): Promise<void> {
    const { health, log } = this.o;
    this.#signal.throwIfAborted();
    if (isDefect(error)) throw error;
    // A guest that ends or leaves causes a single failure.
    if (!isTransient(error) && ++this.#failures > 1) {
      const reason = errorDetail(error);
      this.#waitsFor = `another attempt (${String(reason)})`;
      if (
        health?.report(this.#cause, { code: "disk_work_stuck", subject: `vm:${this.vm}`, reason }) ?? true
      ) {
        logFailure(log, "warn", "cannot copy a disk in the background yet", error, { vm: this.vm });
      }
    }
    const before = this.#xml;
    const end = performance.now() + Math.min(RETRY_MAX_MS, POLL_MS * 2 ** this.#failures);
    do await delay(POLL_MS, this.#signal); while (performance.now() < end && this.#xml === before);
  }

  /** A job that is begun again skips quickly to where the last one has failed, which is no progress. */
  #advance({ id }: DiskStream, share: number): void {
    const position = this.#positions.get(id);
    if (position === undefined || share * position.total <= position.done) return;
    position.done = share * position.total;
    this.#recovered();
  }

  #recovered(): void {
    this.#failures = 0;
    this.#waitsFor = undefined;
    this.o.health?.clear(this.#cause);
  }

  #progress(): OperationProgress {
    // A later restore may have replaced a disk.
    const ids = new Set([...this.#completed, ...this.#streams.map(({ id }) => id)]);
    const mibOf = (key: "done" | "total"): number =>
      Math.ceil(ids.values().reduce((sum, id) => sum + (this.#positions.get(id)?.[key] ?? 0), 0) / MIB);
    const waitsfor = this.#room.waitsFor ?? this.#waitsFor;
    return { done: mibOf("done"), total: mibOf("total"), rate: 0, timeleft: 0, ...waitsfor && { waitsfor } };
  }

  /** Runs a step while no other operation and no other host can use the VM. */
  #locked<T>(states: readonly Runstate[], step: (vm: LayeredVm) => Promise<T>): Promise<T> {
    return this.o.work.onStorage(this.vm, VERB, async () => {
      await using vm = await LayeredVm.open(this.o, this.vm, VERB, states);
      return await step(vm);
    }, { signal: this.#signal });
  }

  async #edit(edit: (xml: string) => string): Promise<void> {
    await redefine(this.o.hypervisor, this.vm, this.#cannot, edit);
  }

  #has({ id, path }: DiskStream): boolean {
    return this.#streams.some((stream) => stream.id === id && stream.path === path);
  }

  get #streams(): readonly DiskStream[] {
    return readStreams(this.#xml).streams;
  }

  get #xml(): string | undefined {
    return this.o.monitor.domain(this.vm)?.xml;
  }

  get #cause(): string {
    return `streams ${this.vm}`;
  }

  get #cannot(): MessageLike {
    return msg`Cannot ${this.o.vms.what(this.vm, VERB)}`;
  }
}
