// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { logFailure, logPeriodicFailure, unlessDefect } from "../../diagnostics/defect.ts";
import type { Health } from "../../diagnostics/health.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { isGuarded } from "../../domain_xml/devices/leases.ts";
import { libvirtName } from "../../domain_xml/libvirt_name.ts";
import { isActive } from "../../host/local_domains.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import { runstateAfter, runstateOf } from "../../host/runstate.ts";
import type { Leases } from "../../lease/leases.ts";
import {
  DomainState,
  LifecycleEvent,
  ShutoffReason,
  StoppedDetail,
} from "../../libvirt/bindings/constants.ts";
import type { DomainEvent } from "../../libvirt/bindings/events.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { Runstate } from "../../model/enums.ts";
import { isAway } from "../../model/error.ts";
import { END_CAUSES, type EndCause, type GuestEnd } from "../../model/guest_end.ts";
import type { Message } from "../../model/message.ts";
import { replacePrivateFile } from "../../posix/private_file.ts";
import { readIfAny } from "../../posix/read_if_any.ts";
import { inBackground } from "../../std/background.ts";
import type { Clock } from "../../std/clock.ts";
import { Coalescer } from "../../std/coalescer.ts";
import { delay } from "../../std/delay.ts";
import { parseIfJson } from "../../std/json.ts";
import { Job } from "../../std/regularly.ts";
import { type Crash, Crashes, CrashSchema, describeCrash } from "./crashes.ts";

/** How long a request explains an end. A guest may ignore it, and end for another reason much later. */
const REQUEST_MS = 600_000;
/** The same for a watchdog, whose action may be a reset. */
const WATCHDOG_MS = 10_000;
/** What a lost lease looks like to libvirt. */
const KILLED: readonly EndCause[] = ["signal", "crashed", "host_down", "unknown"];
/** The ends that are the fault of QEMU or of another program. */
const CRASHES: readonly EndCause[] = ["signal", "crashed"];
/** libvirt fails the calls to a dead QEMU a moment before it reports the end. */
const END_EVENT_MS = 2_000;
const END_POLL_MS = 20;

const Run = z.object({
  /** Set if the host has booted since it started. */
  rebooted: z.boolean().optional(),
  /** What is about to end the guest. */
  expected: z.object({ by: z.enum(["stop", "kill", "io_error", "watchdog"]), until: z.number() }).optional(),
  /** When its lease expired. Stored, because the host's watchdog may fire next. */
  expired: z.number().optional(),
  /** Of its QEMU, to find it in the kernel's log. */
  pid: z.number().optional(),
});
type Run = z.infer<typeof Run>;
const Stored = z.object({
  runs: z.record(z.string(), Run),
  ends: z.record(
    z.string(),
    z.object({ cause: z.string(), why: z.string(), at: z.number(), restarts: z.boolean() }),
  ),
  crashes: z.record(z.string(), CrashSchema).optional(),
});

/** Dependencies of {@link EndLog}. */
export interface EndLogOptions {
  /** A local file that survives a reboot. */
  readonly file: string;
  /** Whether this is the first virtxd since the host booted. */
  readonly hasBooted: boolean;
  readonly monitor: Pick<
    HostMonitor,
    "domain" | "domains" | "ends" | "isShuttingDown" | "onEvent" | "onSample"
  >;
  readonly hypervisor: Pick<Hypervisor, "driver" | "state" | "qemuPid" | "wasKilled" | "announceEnd">;
  readonly leases: Pick<Leases, "secondsLeft" | "member">;
  readonly announce: (vm: string, end: GuestEnd) => void;
  /** See libvirt/crash_cause.ts. */
  readonly crashCause: (name: string, pid: number | undefined) => Promise<string | undefined>;
  readonly health: Health;
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * Records why and when guests end without a request. It also remembers which guests run, and so notices the
 * ends that it missed while virtxd, libvirt or the host was down. It never touches the shared storage.
 */
export class EndLog implements AsyncDisposable {
  readonly #o: EndLogOptions;
  readonly #runs = new Map<string, Run>();
  readonly #ends = new Map<string, GuestEnd>();
  readonly #crashes: Crashes;
  /** By VM, while the logs are searched for the cause of its crash. */
  readonly #searches = new Map<string, Promise<void>>();
  /** The runs from the file that this process has not seen alive. */
  readonly #inherited = new WeakSet<Run>();
  /** The runs that were found paused, and have not been resumed since. */
  readonly #idle = new WeakSet<Run>();
  readonly #ending = new WeakSet<Run>();
  readonly #writes = new Coalescer<"all">(() => this.#write());
  readonly #held = new DisposableStack();

  constructor(options: EndLogOptions) {
    this.#o = options;
    this.#crashes = new Crashes(options.health, (vm) => options.monitor.domain(vm)?.summary.name ?? vm);
  }

  async start(): Promise<void> {
    const { file, hasBooted, monitor, log } = this.#o;
    const stored = Stored.safeParse(parseIfJson(await readIfAny(file).catch(() => "") ?? "")).data;
    for (const [vm, end] of Object.entries(stored?.ends ?? {})) this.#ends.set(vm, end);
    for (const [vm, crash] of Object.entries(stored?.crashes ?? {})) this.#crashes.set(vm, crash);
    // If the watchdog has reset the host over a guest with a lease, that has also ended those without one.
    const reset = Object.values(stored?.runs ?? {}).find(({ expired, rebooted }) => expired && !rebooted);
    for (const [vm, run] of Object.entries(stored?.runs ?? {})) {
      if (hasBooted && !run.rebooted) run.expired ??= reset?.expired;
      this.#runs.set(vm, run);
      this.#inherited.add(run);
      run.rebooted ||= hasBooted;
    }
    if (hasBooted && this.#runs.size > 0) await this.#writes.run("all");
    const onFailure = (error: unknown): void =>
      logPeriodicFailure(log, "cannot look for ended guests", error);
    const job = this.#held.use(new Job(() => this.#catchUp(), { onFailure })).run();
    this.#held.use(monitor.onSample(() => job.run()));
    this.#held.use(monitor.onEvent((event) => this.#hear(event)));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#held.dispose();
    await this.#writes.idle();
  }

  of(vm: string): GuestEnd | undefined {
    return this.#ends.get(vm);
  }

  /** The VMs that lost their lease and are still to be restarted. */
  get awaitingRestart(): readonly string[] {
    return [...this.#ends].flatMap(([vm, { restarts }]) => restarts ? [vm] : []);
  }

  async cancelRestart(vm: string): Promise<void> {
    const end = this.#ends.get(vm);
    if (!end?.restarts) return;
    this.#ends.set(vm, { ...end, restarts: false });
    await this.#writes.run("all");
  }

  /** Whether the VM is off because its QEMU has died, and nobody has started or stopped it since. */
  isCrashed(vm: string): boolean {
    return this.#crashes.all.get(vm)?.isOpen === true;
  }

  /** Ends the problem of a crash, for a VM that is to stay off. */
  async acceptCrash(vm: string): Promise<void> {
    if (this.#crashes.close(vm)) await this.#writes.run("all");
  }

  /** Why the VM's QEMU has died since this time, if it has. Waits for an end that is about to be reported. */
  async crashSince(vm: string, since: number): Promise<Message | undefined> {
    const run = this.#runs.get(vm);
    if (run && !run.expected && this.#o.hypervisor.driver === "QEMU" && !this.hasQemu(vm)) {
      for (let ms = 0; ms < END_EVENT_MS && this.#runs.get(vm) === run; ms += END_POLL_MS) {
        await delay(END_POLL_MS);
      }
    }
    await this.#searches.get(vm);
    const crash = this.#crashes.all.get(vm);
    return crash && crash.at > since ? describeCrash(crash) : undefined;
  }

  /** Runs a request that ends a guest. It still counts after a timeout, since QEMU may obey late. */
  async expecting(vm: string, by: "stop" | "kill" | "io_error", request: () => Promise<void>): Promise<void> {
    const { clock } = this.#o;
    const run = this.#runs.get(vm) ?? {}, before = run.expected;
    run.expected = { by, until: clock() + REQUEST_MS };
    this.#store();
    try {
      await request();
    } catch (error) {
      if (!isAway(error)) run.expected = before;
      this.#store();
      throw error;
    }
  }

  /**
   * Notes which guests' leases have expired, and records those that sanlock has killed. libvirt may not
   * report that before the storage is back.
   */
  async expire(vms: ReadonlySet<string>): Promise<void> {
    for (const [vm, run] of this.#runs) {
      const wasExpired = run.expired !== undefined;
      if (this.#inherited.has(run) || !(wasExpired || vms.has(vm))) continue;
      if (wasExpired && this.showIfGone(vm)) await this.#end(vm, run, "crashed");
      else if (wasExpired !== vms.has(vm)) {
        run.expired = wasExpired ? undefined : this.#o.clock();
        this.#store();
      }
    }
  }

  #hear(event: DomainEvent): void {
    const { uuid: vm } = event, run = this.#runs.get(vm);
    if (event.kind === "watchdog" && run) {
      run.expected = { by: "watchdog", until: this.#o.clock() + WATCHDOG_MS };
    }
    if (event.kind !== "lifecycle") return;
    const runstate = runstateAfter(event.event, event.detail);
    if (runstate === Runstate.running) return this.#begin(vm);
    if (run === undefined) return;
    if (runstate === Runstate.crashed) {
      // VIR_DOMAIN_EVENT_CRASHED_CRASHLOADED: the guest goes on with its crash kernel.
      if (event.detail !== 1) inBackground(this.#end(vm, run, "panic"));
    } else if (event.event === LifecycleEvent.stopped) {
      const causes: Partial<Record<number, EndCause>> = {
        [StoppedDetail.shutdown]: this.#o.monitor.ends.wasSignalled(vm) ? "signal" : "shutdown",
        [StoppedDetail.failed]: "crashed",
        ...this.#o.monitor.isShuttingDown &&
          { [StoppedDetail.shutdown]: "host_down", [StoppedDetail.destroyed]: "host_down" },
      };
      inBackground(this.#end(vm, run, causes[event.detail]));
    }
  }

  /** Finds the starts and ends for which no event came. */
  async #catchUp(): Promise<void> {
    const { monitor, hypervisor, log } = this.#o;
    for (const known of [this.#runs, this.#ends]) {
      for (const vm of known.keys()) if (!monitor.domain(vm) && known.delete(vm)) this.#store();
    }
    for (const vm of this.#crashes.all.keys()) if (!monitor.domain(vm)) this.#crashes.set(vm, undefined);
    for (const domain of monitor.domains()) {
      const { uuid: vm } = domain, run = this.#runs.get(vm);
      if (this.#held.disposed) return;
      if (run?.rebooted && isActive(domain)) await this.#end(vm, run, "host_down");
      else if (run && isActive(domain)) this.#inherited.delete(run);
      if (isActive(domain) === this.#runs.has(vm) || domain.arriving) continue;
      if (isActive(domain) && this.of(vm)?.cause === "lease_lost" && !this.hasQemu(vm)) continue;
      const before = this.#runs.get(vm);
      const told = await hypervisor.state(vm).catch(
        unlessDefect(log, "cannot read a domain's state", { vm }),
      );
      if (told === undefined || this.#runs.get(vm) !== before) continue;
      const runstate = runstateOf(told.state, told.reason);
      if (before === undefined) {
        if (runstate === Runstate.running) this.#begin(vm);
        else if (runstate === Runstate.paused) this.#begin(vm, { isIdle: true });
      } else if (told.state === DomainState.shutoff) {
        await this.#end(vm, before, this.#missedCause(vm, before, told.reason));
      }
    }
  }

  #missedCause(vm: string, run: Run, reason: number): EndCause | undefined {
    const { monitor } = this.#o;
    if (reason === ShutoffReason.saved) return undefined;
    if (run.rebooted) return "host_down";
    // libvirt merges a snapshot of a VM that is off in a paused QEMU, which comes and goes without events.
    if (reason === ShutoffReason.shutdown && this.#idle.has(run)) return undefined;
    const causes: Partial<Record<number, EndCause>> = {
      [ShutoffReason.destroyed]: undefined,
      [ShutoffReason.migrated]: undefined,
      [ShutoffReason.fromSnapshot]: undefined,
      [ShutoffReason.crashed]: "crashed",
      // Only the event tells a signal from a shutdown.
      [ShutoffReason.shutdown]: monitor.ends.wasSignalled(vm) ? "signal" : "unknown",
    };
    return reason in causes ? causes[reason] : "unknown";
  }

  #begin(vm: string, { isIdle = false } = {}): void {
    const run: Run = { pid: this.#o.hypervisor.qemuPid(vm, this.#libvirtName(vm)) };
    this.#runs.set(vm, run);
    if (isIdle) this.#idle.add(run);
    this.#crashes.close(vm);
    inBackground(this.cancelRestart(vm));
    this.#store();
  }

  /** @param seen what it looked like; undefined if somebody asked libvirt for it */
  async #end(vm: string, run: Run, seen: EndCause | undefined): Promise<void> {
    const { hypervisor, monitor, announce, clock, log } = this.#o;
    if (this.#ending.has(run)) return;
    this.#ending.add(run);
    const at = this.#inherited.has(run) && run.expired || clock();
    let cause = hypervisor.wasKilled(vm) ? undefined : seen;
    if (cause && KILLED.includes(cause) && await this.#hasLostLease(vm, run)) cause = "lease_lost";
    const by = run.expected && (run.expired ?? at) <= run.expected.until ? run.expected.by : undefined;
    if (by === "io_error" || (by === "watchdog" && cause && cause !== "lease_lost")) cause = by;
    if (by === "kill" || (by === "stop" && (cause === "shutdown" || cause === "unknown"))) cause = undefined;
    if (this.#held.disposed) return;
    const isOff = this.#runs.get(vm) === run && this.#runs.delete(vm);
    if (cause === undefined) this.#ends.delete(vm);
    else {
      const end = {
        cause,
        why: END_CAUSES[cause],
        at,
        restarts: cause === "lease_lost" && by !== "stop" && isOff,
      };
      this.#ends.set(vm, end);
      const fields = { vm, name: monitor.domain(vm)?.summary.name, cause, at: new Date(at).toISOString() };
      log[cause === "shutdown" ? "info" : "warn"]("a guest has ended", { ...fields, reason: end.why });
      announce(vm, end);
      if (CRASHES.includes(cause)) this.#recordCrash(vm, run, { at, why: end.why, isOpen: isOff });
    }
    this.#store();
  }

  /** The problem does not wait for the logs. */
  #recordCrash(vm: string, { pid }: Run, crash: Crash): void {
    const { crashCause, log } = this.#o;
    this.#crashes.set(vm, crash);
    const search = crashCause(this.#libvirtName(vm) ?? vm, pid).then((cause) => {
      const now = this.#crashes.all.get(vm);
      if (cause === undefined || now?.at !== crash.at) return;
      this.#crashes.set(vm, { ...now, cause });
      this.#store();
    }, (error) => logFailure(log, "warn", "cannot read why a QEMU has died", error, { vm }));
    this.#searches.set(vm, search);
    inBackground(search.finally(() => this.#searches.delete(vm)));
  }

  async #hasLostLease(vm: string, run: Run): Promise<boolean> {
    const { monitor, leases, log } = this.#o;
    if (run.expired !== undefined) return true;
    if (run.rebooted || !isGuarded(monitor.domain(vm)?.xml)) return false;
    const left = await leases.secondsLeft().catch(unlessDefect(log, "cannot ask sanlock", { vm }));
    return left === 0 || (this.#inherited.has(run) && leases.member?.joinedAt !== undefined);
  }

  /** Shows a guest as off if its QEMU is gone, and returns whether it is. */
  showIfGone(vm: string): boolean {
    if (this.hasQemu(vm)) return false;
    this.#o.hypervisor.announceEnd(vm, this.#libvirtName(vm));
    return true;
  }

  hasQemu(vm: string): boolean {
    return this.#o.hypervisor.qemuPid(vm, this.#libvirtName(vm)) !== undefined;
  }

  #libvirtName(vm: string): string | undefined {
    const xml = this.#o.monitor.domain(vm)?.xml;
    return xml && libvirtName(xml);
  }

  #store(): void {
    if (!this.#held.disposed) inBackground(this.#writes.run("all"));
  }

  async #write(): Promise<void> {
    const text = JSON.stringify({
      runs: Object.fromEntries(this.#runs),
      ends: Object.fromEntries(this.#ends),
      crashes: Object.fromEntries(this.#crashes.all),
    });
    await replacePrivateFile(this.#o.file, text).catch((error) =>
      logFailure(this.#o.log, "warn", "cannot record which guests run", error)
    );
  }
}
