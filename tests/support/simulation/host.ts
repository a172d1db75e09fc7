// SPDX-License-Identifier: GPL-2.0-or-later
/** One run of virtxd on a simulated host: its real queue, and engines that only take time and fail. */
import { withTree } from "../../../lib/domain_xml/copies/snapshots.ts";
import { type Fault, Health } from "../../../lib/diagnostics/health.ts";
import { type Logger, silentLogger } from "../../../lib/diagnostics/log.ts";
import { type ErrorCode, VirtxError } from "../../../lib/model/error.ts";
import type { SnapshotMaker } from "../../../lib/model/storage/snapshot.ts";
import { sleep } from "../../../lib/std/timers.ts";
import { VmQueue } from "../../../lib/vm/queue/queue.ts";
import type { WorkKind } from "../../../lib/vm/queue/rules.ts";
import type { RunningWork } from "../../../lib/vm/queue/entry.ts";
import type { VirtualTime } from "../virtual_time.ts";
import type { Audit } from "./audit.ts";
import {
  type Duty,
  type DutyKind,
  dutyOf,
  HOUR,
  MINUTE,
  newBackup,
  SECOND,
  type SimulatedBackup,
  TARGET,
  type Vm,
} from "./site.ts";

/** In the message of every error that is meant to be a failure. */
export const INJECTED = "injected fault";

export interface World {
  readonly time: VirtualTime;
  readonly clock: () => number;
  readonly random: () => number;
  readonly vms: ReadonlyMap<string, Vm>;
  readonly audit: Audit;
  /** The holder of each slot of `maxhosts`. */
  readonly slots: Map<string, Host>;
  /** Until when a host's pool, link or target is out of order, by `${part} ${host}`. */
  readonly outages: Map<string, number>;
}

export class Host {
  readonly queue: VmQueue;
  readonly health: Health;
  readonly log: Logger;
  readonly closing: AbortSignal;
  /** Scheduled backups that run, by job. */
  readonly running = new Map<string | undefined, number>();
  /** Kept by whoever moves VMs. */
  vms: readonly Vm[] = [];
  readonly #stalled = new Set<Vm>();
  readonly #stop = new AbortController();
  /** What ends each wait of the engines. One listener for each on `closing` would be slow. */
  readonly #waits = new Set<(error: unknown) => void>();

  constructor(readonly index: number, readonly world: World) {
    const { time, clock, audit } = world;
    this.queue = new VmQueue({ timers: time });
    this.closing = this.#stop.signal;
    this.health = new class extends Health {
      override report(cause: string, fault: Fault): boolean {
        if (fault.code.endsWith("_failed")) audit.failure(String(fault.reason));
        return super.report(cause, fault);
      }
    }(clock);
    this.log = { ...silentLogger, warn: (message, fields) => audit.failure(`${message}: ${fields?.reason}`) };
  }

  stop(): void {
    const reason = new VirtxError("shutting_down", "virtxd is stopping");
    this.#stop.abort(reason);
    this.queue.close(reason);
    for (const end of [...this.#waits]) end(reason);
  }

  vm(uuid: string): Vm {
    const vm = this.world.vms.get(uuid);
    if (vm?.host === this.index) return vm;
    // As scheduledOperations reports a VM that has left.
    throw new VirtxError("cancelled", "the VM has left");
  }

  /** A duration from a third of the typical one to three times that. */
  draw(typicalMs: number): number {
    return Math.round(typicalMs * 9 ** (this.world.random() - 0.5));
  }

  async spend(ms: number, signal?: AbortSignal): Promise<void> {
    this.closing.throwIfAborted();
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const { time } = this.world;
    this.#waits.add(reject);
    using _timer = signal ? undefined : time.after(ms, resolve);
    if (signal) sleep(time, ms, signal).then(resolve, reject);
    await promise.finally(() => this.#waits.delete(reject));
  }

  queued<T>(vm: Vm, kind: WorkKind, task: (running: RunningWork) => Promise<T>): Promise<T> {
    return this.queue.run(vm.uuid, { kind, origin: "schedule", deadlineMs: 5 * MINUTE }, (running) => {
      this.vm(vm.uuid);
      return task(running);
    });
  }

  async backUp(uuid: string, job: string | undefined): Promise<void> {
    const { clock, audit } = this.world;
    const vm = this.vm(uuid);
    const duty = dutyOf(vm, "backup", job);
    await this.queued(vm, "backup", async ({ signal }) => {
      const taken = clock();
      this.#failIf(this.#isOut("pool"), "storage_unavailable", duty);
      this.#failIf(vm.backups.length >= vm.capacity, "no_space", duty);
      audit.backupBegins(vm);
      if (duty) signal.addEventListener("abort", () => duty.interrupted = clock());
      this.running.set(job, (this.running.get(job) ?? 0) + 1);
      await this.spend(this.draw(vm.sizeMs), signal)
        .finally(() => this.running.set(job, (this.running.get(job) ?? 0) - 1));
      this.#failIf(this.world.random() < 0.002, "refused", duty);
      vm.backups.push(newBackup(uuid, job, taken));
      audit.done(duty, taken);
      if (job === "nightly") audit.owe(dutyOf(vm, "upload"));
    });
  }

  async verify(uuid: string, chosen: readonly SimulatedBackup[]): Promise<readonly SimulatedBackup[]> {
    const vm = this.world.vms.get(uuid) as Vm;
    // Retention only reads the latest increment.
    if (chosen.length > 1) {
      await this.spend(this.draw(vm.sizeMs) + (this.#stalled.delete(vm) ? 30 * HOUR : 0));
    }
    if (chosen.length > 1) vm.verified = this.world.clock();
    for (const backup of chosen) backup.verified = this.world.clock();
    this.#renewVerification(vm);
    return vm.backups;
  }

  /** Its next verification takes more than a day. */
  stallVerification(vm: Vm): void {
    this.#stalled.add(vm);
  }

  expire(uuid: string, names: readonly string[]): void {
    const vm = this.world.vms.get(uuid) as Vm;
    vm.backups = vm.backups.filter(({ name }) => !names.includes(name));
    this.#renewVerification(vm);
    if (this.world.random() < 0.1) this.world.audit.owe(dutyOf(vm, "fold"));
  }

  /** Returns false if it has to wait for a reader. */
  async fold(uuid: string): Promise<boolean> {
    const vm = this.world.vms.get(uuid) as Vm;
    const duty = dutyOf(vm, "fold");
    if (duty?.due === undefined) return true;
    if (vm.uploads > 0) return false;
    await this.spend(this.draw(vm.sizeMs));
    this.world.audit.done(duty);
    return true;
  }

  async upload(uuid: string, name: string): Promise<void> {
    const vm = this.world.vms.get(uuid) as Vm;
    const duty = dutyOf(vm, "upload");
    this.#failIf(this.#isOut("target"), "storage", duty);
    vm.uploads++;
    await this.spend(this.draw(vm.sizeMs)).finally(() => vm.uploads--);
    vm.backups.find((backup) => backup.name === name)?.uploaded.push(TARGET);
    this.world.audit.done(duty);
    const latest = vm.backups.findLast(({ job }) => job === "nightly");
    if (latest?.uploaded.length === 0) this.world.audit.owe(duty);
  }

  async drill(uuid: string, name: string): Promise<void> {
    const vm = this.world.vms.get(uuid) as Vm;
    const duty = dutyOf(vm, "drill");
    await this.spend(this.draw(2 * MINUTE + vm.sizeMs));
    this.#failIf(this.world.random() < 0.02, "conflict", duty);
    const tested = vm.backups.find((backup) => backup.name === name);
    if (tested) tested.test = { time: this.world.clock(), passed: true };
    this.world.audit.done(duty);
  }

  definitionOf(uuid: string): string {
    const vm = this.world.vms.get(uuid) as Vm;
    if (vm.xml !== undefined) return vm.xml;
    const snapshots = vm.snapshots.map((snapshot) => ({ ...snapshot, volumes: ["rbd:pool/disk"] }));
    return vm.xml = withTree(`<domain><uuid>${uuid}</uuid></domain>`, { disks: {}, snapshots });
  }

  async takeSnapshot(uuid: string, name: string, job: SnapshotMaker | undefined): Promise<void> {
    const vm = this.vm(uuid);
    const duty = dutyOf(vm, "snapshot");
    await this.queued(vm, "snapshot", async () => {
      const taken = this.world.clock();
      this.#failIf(this.#isOut("pool"), "storage_unavailable", duty);
      await this.spend(this.draw(10 * SECOND));
      const id = Math.floor(taken / SECOND).toString(16);
      vm.snapshots = [...vm.snapshots, {
        id,
        name,
        description: "",
        taken,
        consistency: "crash",
        layers: {},
        job,
      }];
      vm.xml = undefined;
      this.world.audit.done(duty, taken);
    });
  }

  async deleteSnapshot(uuid: string, name: string): Promise<void> {
    const vm = this.vm(uuid);
    await this.queued(vm, "merge", async ({ signal }) => {
      vm.snapshots = vm.snapshots.filter((snapshot) => snapshot.name !== name);
      vm.xml = undefined;
      await this.spend(this.draw(vm.sizeMs / 10), signal);
    });
  }

  /** Returns the time of the new point. */
  async replicate(uuid: string): Promise<number> {
    const { clock, random, audit } = this.world;
    const vm = this.vm(uuid);
    const duty = dutyOf(vm, "cycle");
    this.#failIf(this.#isOut("link"), "unreachable", duty);
    await this.spend(SECOND); // it opens its session
    using staging = await this.queued(vm, "capture", () => {
      const isLarge = random() < 0.2;
      return Promise.resolve(
        isLarge ? this.queue.hold(uuid, { kind: "staging", origin: "schedule" }) : undefined,
      );
    });
    const taken = clock();
    if (staging) await this.spend(this.draw(2 * MINUTE), staging.signal);
    audit.done(duty, taken);
    return taken;
  }

  /** The duties of its VMs that are of these kinds. */
  duties(...kinds: readonly DutyKind[]): readonly Duty[] {
    return this.vms.flatMap((vm) => vm.duties.filter(({ kind }) => kinds.includes(kind)));
  }

  takeSlot(name: string): AsyncDisposable & { note: unknown } | undefined {
    const { slots } = this.world;
    if (slots.get(name)?.closing.aborted === false) return undefined;
    slots.set(name, this);
    const release = (): Promise<void> =>
      Promise.resolve(void (slots.get(name) === this && slots.delete(name)));
    return { note: undefined, [Symbol.asyncDispose]: release };
  }

  #renewVerification(vm: Vm): void {
    const duty = dutyOf(vm, "verification");
    if (duty === undefined) return;
    const oldest = Math.min(...vm.backups.map(({ verified, taken }) => verified || taken));
    // A backup that was made during a verification waits for the next one.
    const since = Math.max(oldest, vm.verified ?? 0);
    if (duty.next(since) !== duty.due) this.world.audit.done(duty, since);
  }

  #isOut(part: string): boolean {
    return this.world.clock() < (this.world.outages.get(`${part} ${this.index}`) ?? 0);
  }

  #failIf(isBroken: boolean, code: ErrorCode, duty: Duty | undefined): void {
    if (!isBroken) return;
    if (duty) duty.isExcused = true;
    throw new VirtxError(code, INJECTED);
  }
}
