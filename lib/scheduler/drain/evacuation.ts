// SPDX-License-Identifier: GPL-2.0-or-later
import { OFF } from "../../model/cluster/desired_state.ts";
import { type DrainedVm, isOutcome } from "../../model/cluster/drain.ts";
import { MigrationType, type Runstate } from "../../model/enums.ts";
import { errorDetail, VirtxError } from "../../model/error.ts";
import { type Message, messageAt, msg } from "../../model/message.ts";
import { COLD_MIGRATION, type MigrationVerdict, type VmMigrateOptions } from "../../model/vm.ts";
import { Mutex } from "../../std/mutex.ts";
import { Semaphore } from "../../std/semaphore.ts";
import { type EntryChange, Final, type Job } from "./job.ts";
import { noTarget, objectionToShutdown, permissionsOf, targetsFor } from "./policy.ts";
import type { DrainedHost, OwnVm } from "./ports.ts";
import { coded, hasCode } from "../../model/message_codes.ts";

/** How often a step is tried that may succeed later. */
const ATTEMPTS = 4;
/** How long a guest may take to shut down, and how often its power button is pressed meanwhile. */
const SHUTDOWN_MS = 180_000, BUTTON_MS = 20_000;
/** Obstacles that may be gone in a few seconds. */
const PASSING: readonly string[] = [
  ...["unreachable", "away", "inactive", "libvirt"],
  ...["memory", "hugepages", "defined"],
  // A host that has just booted answers before these are ready.
  ...["storage", "leases", "network", "bridge"],
];

/**
 * Moves all VMs off a host. Each VM goes through these steps until one has an outcome:
 *
 *     waiting → migrating → stopping → relocating → starting
 *
 * One live migration escalates by itself: a longer pause, throttling, and post-copy if it is allowed. Each
 * step is recorded before it is taken, and first looks at what is true now. So a new process continues at any
 * step.
 */
export class Evacuation {
  readonly #job: Job;
  readonly #host: DrainedHost;
  readonly #places: Semaphore;
  /** One target is chosen at a time, so that each choice sees the migrations before it. */
  readonly #choosing = new Mutex();

  constructor(job: Job) {
    this.#job = job;
    this.#host = job.host;
    this.#places = new Semaphore(job.drain.options.parallel);
  }

  /** Resolves when each VM has an outcome, also those that have arrived meanwhile. */
  async run(): Promise<void> {
    const job = this.#job;
    for (;;) {
      const known = new Set(job.drain.vms.map(({ vm }) => vm));
      const found = this.#host.vms().filter(({ uuid }) => !known.has(uuid));
      await job.put(...inOrder(found).map((vm) => waiting(vm, this.#host.uuid)));
      const open = job.drain.vms.filter(({ state }) => !isOutcome(state));
      if (open.length === 0) return;
      // Migrations of an earlier process take their places first.
      const isUnderWay = ({ vm }: DrainedVm) => Number(this.#host.departures().has(vm));
      await Promise.all(
        open.sort((a, b) => isUnderWay(b) - isUnderWay(a)).map((entry) => this.#evacuate(entry)),
      );
    }
  }

  async #evacuate(entry: DrainedVm): Promise<void> {
    using held = new DisposableStack();
    while (!isOutcome(entry.state)) {
      if (entry.interrupted) held.use(this.#host.interrupt(entry.vm));
      entry = await this.#job.update(entry.vm, await this.#step(entry));
    }
    await giveBack(this.#job, entry);
    const { vm, name, state, reason } = entry;
    this.#host.log.info("a drain is done with a VM", { vm, name, state, reason: reason || undefined });
  }

  #step(entry: DrainedVm): Promise<EntryChange> {
    if (entry.state === "stopping") return this.#stop(entry);
    if (entry.state === "relocating") return this.#relocate(entry);
    return entry.state === "starting" ? this.#start(entry) : this.#migrate(entry);
  }

  async #migrate({ vm }: DrainedVm): Promise<EntryChange> {
    const { options } = this.#job.drain;
    const staysIfOff = options.purpose === "upgrade";
    const reason = await this.#move(vm, "migrating", (own) => !staysIfOff || !isOff(own));
    const own = this.#host.vm(vm);
    if (own === undefined) return await this.#departed(vm, { state: "moved", interrupted: false });
    const here = { host: this.#host.uuid, reason: reason ?? "" };
    if (isOff(own)) return { ...here, state: "off" };
    if (reason === undefined) {
      return { ...here, state: "stayed", reason: msg`someone has started it meanwhile` };
    }
    if (this.#job.leftMs <= 0) return { ...here, state: "stayed" };
    const objection = await objectionToShutdown(this.#host, own, options);
    if (objection !== undefined) return { ...here, state: "stayed", reason: msg`${reason}; ${objection}` };
    return { ...here, state: "stopping", interrupted: true };
  }

  async #stop(entry: DrainedVm): Promise<EntryChange> {
    const { vm } = entry;
    const reason = messageAt(entry, "reason");
    const job = this.#job;
    const { by, options: { force } } = job.drain;
    const isDown = () => this.#host.vm(vm) === undefined || isOff(this.#host.vm(vm));
    const end = this.#host.monotonic() + Math.min(SHUTDOWN_MS, job.leftMs);
    const leftMs = () => end - this.#host.monotonic();
    let failure: Message | undefined;
    if (entry.interrupted) await this.#host.owe(vm);
    // A guest that is still booting misses the button, and a paused one cannot be asked.
    while (!isDown() && leftMs() > 0 && failure === undefined) {
      failure = await job.attempt(
        ATTEMPTS,
        async () => isDown() ? undefined : await this.#host.shutDown(vm, 0, by),
      );
      if (failure === undefined) await job.until(isDown, Math.min(BUTTON_MS, leftMs()));
    }
    if (!isDown() && force) {
      failure = await job.attempt(
        ATTEMPTS,
        async () => isDown() ? undefined : await this.#host.shutDown(vm, 2, by),
      );
      if (failure === undefined) return { state: "relocating", reason: msg`${reason}; it was powered off` };
    }
    if (isDown()) return { state: "relocating" };
    return {
      state: "stayed",
      reason: failure
        ? msg`${reason}; it has not shut down: ${failure}`
        : coded("force_ends_guests", msg`${reason}; it has not shut down (--force)`),
    };
  }

  /** Moves a VM that the drain has shut down. If that fails, it stays off or runs here again. */
  async #relocate(entry: DrainedVm): Promise<EntryChange> {
    const { vm } = entry;
    const reason = messageAt(entry, "reason");
    const failure = await this.#move(vm, "relocating", isOff);
    const own = this.#host.vm(vm);
    if (own === undefined) return await this.#departed(vm, { state: "starting" });
    const host = this.#host.uuid;
    const why = failure === undefined || reason.text.includes(failure.text)
      ? reason
      : msg`${reason}; when it was off: ${failure}`;
    if (isOff(own) && !this.#job.isInterrupted(vm)) return { state: "off", host, reason: why };
    if (isOff(own) && permissionsOf(own, this.#job.drain.options).stayOff) {
      return { state: "stopped", host, reason: why };
    }
    const refusal = await this.#job.start(vm, ATTEMPTS);
    if (refusal !== undefined) {
      return { state: "stopped", host, reason: msg`${why}; it did not start again: ${refusal}` };
    }
    return { state: "stayed", host, reason: msg`${why}; it was started again`, interrupted: false };
  }

  async #start(entry: DrainedVm): Promise<EntryChange> {
    const { vm } = entry;
    const reason = messageAt(entry, "reason");
    if (!entry.interrupted) return { state: "moved" };
    const failure = await this.#job.start(vm, ATTEMPTS);
    if (failure === undefined) return { state: "restarted", interrupted: false };
    return { state: "stopped", reason: msg`${reason}; it did not start on its new host: ${failure}` };
  }

  /** The entry of a VM that is no longer here. Other hosts may take a moment to show it. */
  async #departed(vm: string, entry: EntryChange): Promise<EntryChange> {
    const elsewhere = () => [this.#host.find(vm)?.host].find((host) => host !== this.#host.uuid);
    await this.#job.until(() => elsewhere() !== undefined, BUTTON_MS);
    const host = elsewhere();
    return host === undefined ? { state: "gone", interrupted: false } : { ...entry, host };
  }

  /**
   * Migrates a VM, live or cold as its state requires. Returns why it has failed, or undefined.
   * @param isMeant whether a VM in this state is to move
   */
  async #move(
    vm: string,
    state: DrainedVm["state"],
    isMeant: (own: OwnVm) => boolean,
  ): Promise<Message | undefined> {
    const job = this.#job;
    const failedAt = new Set<string>();
    const attempt = async () => {
      // A migration of an earlier process counts as this attempt if it is given up.
      if (this.#host.departures().has(vm)) {
        await job.until(() => !this.#host.departures().has(vm));
        const failure = this.#host.vm(vm) && await this.#host.lastFailure(vm);
        if (failure && hasCode(failure, "migration_given_up")) throw new Final(failure);
      }
      const begun = await this.#choosing.run(() => this.#begin(vm, state, isMeant, failedAt));
      try {
        await begun?.ended;
      } catch (error) {
        throw hasCode(errorDetail(error), "migration_given_up") ? new Final(errorDetail(error)) : error;
      }
    };
    return await job.attempt(ATTEMPTS, () => this.#places.run(attempt, job.signal));
  }

  /** @param tried the targets of earlier attempts. Others are preferred, and the new one is added */
  async #begin(vm: string, state: DrainedVm["state"], isMeant: (own: OwnVm) => boolean, tried: Set<string>) {
    const job = this.#job;
    for (;;) {
      const own = this.#host.vm(vm);
      if (own === undefined || !isMeant(own)) return undefined;
      // A VM that the drain has shut down must get its new host, also after the deadline.
      if (job.leftMs <= 0 && state === "migrating") throw new Final(job.late);
      const busy = this.#busyTargets();
      const { verdicts, copiesDisks } = await targetsFor(this.#host, vm, !isOff(own), job.drain.options);
      const best = bestOf(verdicts, tried);
      const target = best.find((host) => !this.#busyTargets().includes(host));
      if (target === undefined) {
        await job.until(() => this.#busyTargets().join() !== busy.join(), Math.max(job.leftMs, BUTTON_MS));
        continue;
      }
      tried.add(target);
      await job.update(vm, { state, host: target });
      return await this.#host.migrate(vm, this.#optionsFor(own, target, copiesDisks), job.drain.by);
    }
  }

  /** The hosts to which as many migrations are under way as may be. */
  #busyTargets(): string[] {
    const counted = Map.groupBy(this.#host.departures().values(), (host) => host);
    return [...counted].filter(([, all]) => all.length >= this.#job.drain.options.pertarget).map(([host]) =>
      host
    );
  }

  #optionsFor(own: OwnVm, host: string, copiesDisks: boolean): VmMigrateOptions {
    const { drain: { options }, leftMs } = this.#job;
    const target = {
      host,
      ...options.ignore_memory && { ignore_memory: true },
      ...copiesDisks && { copy_disks: true, bandwidth: options.bandwidth },
    };
    if (isOff(own)) return { ...COLD_MIGRATION, ...target };
    const { postcopy: mayPostCopy, restart } = permissionsOf(own, options);
    const postcopy = mayPostCopy && !copiesDisks;
    // A guest that may be shut down needs time for that.
    const reservedMs = restart ? Math.min(leftMs / 2, SHUTDOWN_MS) : 0;
    return {
      ...target,
      migration_type: MigrationType.live,
      deadline: Math.max(1, Math.floor((leftMs - reservedMs) / 1_000)),
      convergence: ["downtime", "throttle", postcopy ? "postcopy" : "giveup"],
      bandwidth: options.bandwidth,
      connections: postcopy ? 0 : options.connections ?? 0,
    };
  }
}

/**
 * The hosts that fit and break no more soft rules than they must, the best one first.
 * @throws VirtxError if none fits; {@link Final} if that will not change soon
 */
function bestOf(verdicts: readonly MigrationVerdict[], tried: ReadonlySet<string>): string[] {
  const fitting = verdicts.filter(({ fits }) => fits);
  const untried = fitting.filter(({ host }) => !tried.has(host));
  const [best, ...others] = untried.length > 0 ? untried : fitting;
  if (best !== undefined) {
    const isAsGood = ({ penalty = 0, obstacles }: MigrationVerdict) =>
      penalty <= (best.penalty ?? 0) && !obstacles.some(({ code }) => code === "prototype");
    return [best, ...others.filter(isAsGood)].map(({ host }) => host);
  }
  const mayPass = verdicts.length === 0 ||
    verdicts.some(({ obstacles }) => obstacles.every(({ code, soft }) => soft || PASSING.includes(code)));
  throw mayPass ? new VirtxError("no_suitable_host", noTarget(verdicts)) : new Final(noTarget(verdicts));
}

/**
 * Guests come before VMs that are off, and small ones first: so one slow guest does not hold up the others.
 */
export function inOrder(vms: readonly OwnVm[]): OwnVm[] {
  return vms.toSorted((a, b) =>
    Number(isOff(a)) - Number(isOff(b)) || a.memoryMiB - b.memoryMiB || a.name.localeCompare(b.name)
  );
}

/** Has a guest started again that the drain is done with, if it is still here and may not stay off. */
export async function giveBack({ host, drain }: Job, { vm, interrupted }: DrainedVm): Promise<void> {
  const own = interrupted && host.vm(vm);
  if (own && !permissionsOf(own, drain.options).stayOff) await host.oweNow(vm);
}

/** The entry of a VM with which nothing has been done. */
export function waiting({ uuid: vm, name }: OwnVm, host: string): DrainedVm {
  return { vm, name, state: "waiting", host, reason: "", interrupted: false };
}

/** Whether the VM is here, and has no guest. */
export function isOff(vm: { readonly runstate: Runstate } | undefined): boolean {
  return vm !== undefined && OFF.includes(vm.runstate);
}
