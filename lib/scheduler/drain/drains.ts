// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../../diagnostics/defect.ts";
import {
  DEFAULT_DRAIN,
  type Drain,
  type DrainedVm,
  type DrainOptions,
  type DrainReport,
  type HostActivity,
  isOutcome,
  newDrain,
} from "../../model/cluster/drain.ts";
import { errorMessage, VirtxError } from "../../model/error.ts";
import { allWarnings, messageAt, type MessageLike, msg, safe } from "../../model/message.ts";
import type { Maintenance } from "../../model/cluster/host_settings.ts";
import { rebootObstacle } from "../../model/cluster/host_status.ts";
import { inBackground } from "../../std/background.ts";
import { listed } from "../../std/listed.ts";
import { Mutex } from "../../std/mutex.ts";
import { type DrainFile, withVms } from "./drain_file.ts";
import { Evacuation, giveBack, inOrder, isOff, waiting } from "./evacuation.ts";
import { Failback } from "./failback.ts";
import { changedEntry, Job } from "./job.ts";
import type { DrainedHost } from "./ports.ts";
import { StallWatch } from "./stall_watch.ts";
import { quoteIfNeeded } from "../../std/quote.ts";

/** Dependencies of {@link Drains}. */
export interface DrainsOptions {
  readonly host: DrainedHost;
  readonly file: Pick<DrainFile, "drain" | "write">;
  /** Begins or ends the maintenance of this host on the shared storage. */
  readonly mark: (maintenance: Maintenance | undefined) => Promise<void>;
  readonly machine: {
    /** Leaves a mark that the next boot removes. */
    markBoot(): Promise<void>;
    /** Whether that mark is gone. */
    hasRebooted(): Promise<boolean>;
    /** Asks the system to reboot. */
    reboot(): Promise<void>;
  };
}

/** How long after the deadline the steps that are under way may go on. Then the job ends without them. */
const GRACE_MS = 120_000;
/** How long a new process waits to know the cluster, and how long a reboot may take to end this process. */
const JOIN_MS = 60_000, REBOOT_MS = 600_000;
/** How often the end of the maintenance is tried after a reboot, when the storage may come late. */
const ATTEMPTS = 24;

/**
 * Drains and resumes this host. The work goes on in the background, and continues after a restart of virtxd:
 *
 *     draining → drained → (rebooting →) resuming → resumed
 */
export class Drains implements Disposable {
  readonly #o: DrainsOptions;
  readonly #requests = new Mutex();
  readonly #stallWatch = new StallWatch();
  /** Ends the present work. */
  #work = new AbortController();

  constructor(options: DrainsOptions) {
    this.#o = options;
  }

  /** Leaves the rest to the next process. */
  [Symbol.dispose](): void {
    this.#work.abort();
  }

  /** Continues what an earlier process has begun. */
  async recover(): Promise<void> {
    using _turn = await this.#requests.lock();
    const { file, machine, host } = this.#o;
    if (file.drain?.phase === "rebooting" && await machine.hasRebooted()) {
      await file.write({ ...file.drain, phase: "resuming", started: host.clock(), ended: 0 });
    }
    this.#continue();
  }

  /** @throws VirtxError not_found if this host has never been drained */
  report(): DrainReport {
    const { file: { drain }, host } = this.#o;
    if (drain) return { ...drain, guests: this.#guests() };
    throw new VirtxError("not_found", `Host "${host.nameOf(host.uuid)}" has not been drained`);
  }

  /** The {@link report} with what a reboot would interrupt now. */
  async inspect(): Promise<DrainReport & { readonly activity: HostActivity }> {
    // The report is taken first: a drain that ends meanwhile must not be paired with an older count.
    const report = this.report();
    return { ...report, activity: await this.#o.host.activity() };
  }

  /** See {@link StallWatch}. Call it regularly while this host is in maintenance. */
  async stall(): Promise<string | undefined> {
    const { file: { drain }, host } = this.#o;
    return drain && await this.#stallWatch.reason(host, drain);
  }

  /**
   * Puts this host into maintenance, and begins to move its VMs. A drain that is under way gets the new
   * options and a new deadline. What an earlier drain has moved is still brought back by the resume.
   */
  async drain(options: DrainOptions, by: string): Promise<DrainReport> {
    using _turn = await this.#requests.lock();
    const { file, host, mark } = this.#o;
    if (file.drain?.phase === "rebooting") {
      throw new VirtxError(
        "conflict",
        `Cannot drain host "${host.nameOf(host.uuid)}": it is about to reboot`,
      );
    }
    const started = host.clock();
    await mark({ purpose: options.purpose, by, since: started });
    this.#work.abort();
    const earlier = file.drain?.phase === "resumed" ? [] : file.drain?.vms ?? [];
    const begun = newDrain(options, by, started);
    const here = inOrder(host.vms()).map((vm) => waiting(vm, host.uuid));
    await this.#begin(withVms(begun, [...here, ...earlier.flatMap((entry) => this.#carriedOver(entry))]));
    return this.report();
  }

  /** Ends the maintenance and a drain that is under way, and begins to restore what was here. */
  async resume(bringback: boolean, by: string): Promise<DrainReport> {
    using _turn = await this.#requests.lock();
    const { file, host, mark } = this.#o;
    await mark(undefined);
    this.#work.abort();
    const { options = DEFAULT_DRAIN, vms = [] } = file.drain ?? {};
    // VMs that an earlier resume has left away get another try.
    const again = vms.filter(({ state }) => state !== "back" && state !== "gone")
      .map((vm): DrainedVm => vm.state === "away" ? { ...vm, state: "moved" } : vm);
    await this.#begin({
      phase: "resuming",
      options: { ...options, reboot: false, deadline: Math.max(options.deadline, DEFAULT_DRAIN.deadline) },
      by,
      started: host.clock(),
      ended: 0,
      bringback,
      problem: "",
      vms: again,
    });
    return this.report();
  }

  /** A user has stopped a VM, so neither the drain nor the resume starts it. */
  async leaveOff(vm: string): Promise<void> {
    const { file } = this.#o;
    const entry = file.drain?.vms.find((entry) => entry.vm === vm && entry.interrupted);
    if (file.drain && entry) await file.write(withVms(file.drain, [{ ...entry, interrupted: false }]));
  }

  /** The work also begins if the file cannot be written, so that it ends with that problem. */
  async #begin(drain: Drain): Promise<void> {
    try {
      await this.#o.file.write(drain);
    } finally {
      this.#continue();
    }
  }

  /** What remains of the entry of an earlier drain in a new one. */
  #carriedOver(entry: DrainedVm): DrainedVm[] {
    const own = this.#o.host.vm(entry.vm);
    if (own === undefined) {
      if (entry.state === "gone" || entry.state === "back") return [];
      return [entry.state === "away" || entry.state === "returning" ? { ...entry, state: "moved" } : entry];
    }
    if (!entry.interrupted) return [];
    return [
      isOff(own) ? { ...entry, state: "relocating" } : changedEntry(entry, { state: "waiting", reason: "" }),
    ];
  }

  #continue(): void {
    this.#work.abort();
    const { signal } = this.#work = new AbortController();
    inBackground(
      this.#carryOut(signal).catch((error) => {
        if (!signal.aborted) logFailure(this.#o.host.log, "error", "cannot record the end of a drain", error);
      }),
    );
  }

  async #carryOut(signal: AbortSignal): Promise<void> {
    const { file, host, mark } = this.#o;
    if (file.drain?.phase === "draining") {
      const drained = await this.#run(signal, file.drain, async (job) => {
        await new Evacuation(job).run();
        if (!job.drain.options.reboot || this.#guests().length > 0) return;
        await job.until(async () => rebootObstacle(await host.activity()) === undefined, job.leftMs);
      });
      const mayReboot = drained.options.reboot && drained.problem === "";
      const obstacle = mayReboot ? await this.#rebootObstacle() : undefined;
      signal.throwIfAborted();
      if (mayReboot && obstacle === undefined) return await this.#reboot(drained, signal);
      const problem = obstacle === undefined ? drained.problem : `it was not rebooted, because ${obstacle}`;
      await file.write({ ...drained, phase: "drained", problem });
    } else if (file.drain?.phase === "rebooting") await this.#awaitReboot(file.drain, signal);
    else if (file.drain?.phase === "resuming") {
      const resumed = await this.#run(signal, file.drain, async (job) => {
        const failure = await job.attempt(ATTEMPTS, () => mark(undefined));
        if (failure !== undefined) {
          throw new VirtxError("storage", msg`it is still in maintenance: ${failure}`);
        }
        await new Failback(job).run();
      });
      await file.write({ ...resumed, phase: "resumed" });
    } else return;
    host.log.info(`this host is ${file.drain?.phase}`, { problem: file.drain?.problem || undefined });
  }

  /**
   * Runs a job until it is done or far beyond its deadline. Returns the drain with an outcome for each VM.
   */
  async #run(signal: AbortSignal, begun: Drain, work: (job: Job) => Promise<void>): Promise<Drain> {
    const { file, host } = this.#o;
    const over = new AbortController();
    const job = new Job(host, {
      get drain() {
        return file.drain ?? begun;
      },
      put: (...vms) => file.write(withVms(file.drain ?? begun, vms)),
    }, AbortSignal.any([signal, over.signal]));
    let problem = "";
    try {
      await job.until(() => host.others.areKnown, JOIN_MS);
      // After a long absence of virtxd, nobody expects anything to be shut down or moved any more.
      const limitMs = job.leftMs + GRACE_MS;
      if (limitMs > 0) await Promise.race([work(job), host.pause(limitMs, job.signal)]);
    } catch (error) {
      signal.throwIfAborted();
      logFailure(host.log, "warn", "a drain cannot go on", error);
      problem = errorMessage(error);
    } finally {
      over.abort();
    }
    signal.throwIfAborted();
    for (const entry of job.drain.vms) await giveBack(job, entry);
    signal.throwIfAborted();
    const vms = job.drain.vms.map((entry) => this.#concluded(entry, job.drain.phase, problem || job.late));
    return { ...job.drain, vms, problem, ended: host.clock() };
  }

  /** Gives an entry that has no outcome the one that is true now. */
  #concluded(entry: DrainedVm, phase: Drain["phase"], why: MessageLike): DrainedVm {
    const { host } = this.#o;
    const own = host.vm(entry.vm);
    const isAway = phase === "resuming" && own === undefined;
    if (isOutcome(entry.state) && !(isAway && ["moved", "restarted"].includes(entry.state))) return entry;
    const at = host.find(entry.vm);
    if (own === undefined && at === undefined) return { ...entry, state: "gone" };
    const reason =
      allWarnings([messageAt(entry, "reason"), msg`it was still ${safe(entry.state)}: ${why}`]) ?? "";
    const there = changedEntry(entry, { host: own ? host.uuid : at?.host ?? entry.host, reason });
    if (entry.interrupted && isOff(own ?? at)) return { ...there, state: "stopped" };
    if (phase === "resuming") return { ...there, state: isAway ? "away" : "back" };
    if (own === undefined) return { ...entry, host: there.host, state: "moved" };
    return { ...there, state: isOff(own) ? "off" : "stayed" };
  }

  async #reboot(drained: Drain, signal: AbortSignal): Promise<void> {
    const { file, host, machine } = this.#o;
    try {
      await machine.markBoot();
      signal.throwIfAborted();
      await file.write({ ...drained, phase: "rebooting" });
      signal.throwIfAborted();
      await machine.reboot();
    } catch (error) {
      signal.throwIfAborted();
      logFailure(host.log, "warn", "cannot reboot this host", error);
      return await file.write({
        ...drained,
        phase: "drained",
        problem: `it cannot reboot: ${errorMessage(error)}`,
      });
    }
    host.log.info("this host is drained, and reboots");
    await this.#awaitReboot(drained, signal);
  }

  async #awaitReboot(drained: Drain, signal: AbortSignal): Promise<void> {
    await this.#o.host.pause(REBOOT_MS, signal);
    await this.#o.file.write({
      ...drained,
      phase: "drained",
      problem: "it was asked to reboot, and has not",
    });
  }

  async #rebootObstacle(): Promise<string | undefined> {
    const guests = this.#guests();
    if (guests.length > 0) return `it still has ${listed(guests.map(quoteIfNeeded))}`;
    return rebootObstacle(await this.#o.host.activity());
  }

  #guests(): string[] {
    return this.#o.host.vms().filter((vm) => !isOff(vm)).map(({ name }) => name).sort();
  }
}
