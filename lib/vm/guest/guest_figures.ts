// SPDX-License-Identifier: GPL-2.0-or-later
import { unlessDefect } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import {
  hasConnectedAgent,
  lacksMemoryStatistics,
  STATISTICS_PERIOD_S,
} from "../../domain_xml/devices/standard_devices.ts";
import { pathsByTarget, withDisks } from "../../domain_xml/live/guest_disks.ts";
import { isActive } from "../../host/local_domains.ts";
import type { HostMonitor, LocalDomain } from "../../host/monitor.ts";
import { LifecycleEvent } from "../../libvirt/bindings/constants.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import type { GuestFileSystem, VmFacts, VmMetrics } from "../../model/api.gen.ts";
import { Runstate } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import { fullestFirst } from "../../model/guest.ts";
import { guestUsageOf } from "../../model/guest_usage.ts";
import { inBackground } from "../../std/background.ts";
import type { Clock } from "../../std/clock.ts";
import { settlesWithin } from "../../std/timeout.ts";
import { GuestSurvey } from "./survey.ts";
import { carriedStart, processStart } from "./uptime.ts";

/** With the wait for the next sample, that makes a minute. */
const FRESH_MS = 50_000;
/** While a guest may still be starting its agent and mounting its disks, it is asked more often. */
const BOOT_MS = 120_000;
const BOOTING_FRESH_MS = 10_000;
/** Outlasts one refusal, such as that of a frozen guest. */
const GRACE_MS = 120_000;
/** Each is two time series, and a guest decides how many it has. */
const FILE_SYSTEMS_MAX = 32;
/** How long a request waits for the XML of a guest that has just started or arrived. */
const PATIENCE_MS = 500;

export interface GuestFiguresOptions {
  readonly hypervisor: Pick<
    Hypervisor,
    "agents" | "driver" | "liveXml" | "qemuStarted" | "setMemoryStatsPeriod"
  >;
  readonly monitor: Pick<HostMonitor, "domain" | "domains" | "onEvent" | "onSample" | "usage">;
  readonly clock: Clock;
  readonly log: Logger;
}

/** What the live XML says of one QEMU process. */
interface Run {
  readonly processStart: number | undefined;
  readonly upSince: number | undefined;
  readonly paths: ReadonlyMap<string, string>;
}

/** Adds what the monitor's samples lack: uptime and file systems. No reader ever waits for an agent. */
export class GuestFigures implements Disposable {
  readonly #o: GuestFiguresOptions;
  readonly #runs: GuestSurvey<Run>;
  readonly #fileSystems: GuestSurvey<readonly GuestFileSystem[] | undefined>;
  readonly #subscriptions = new DisposableStack();

  constructor(options: GuestFiguresOptions) {
    const { hypervisor, monitor, clock, log } = this.#o = options;
    this.#runs = new GuestSurvey({
      ask: (vm) => this.#readRun(vm),
      freshMs: () => 60 * FRESH_MS,
      graceMs: Infinity,
      retryMs: BOOTING_FRESH_MS,
      canAnswer: (vm) => monitor.domain(vm)?.runstate !== Runstate.migrating,
      clock,
      log,
    });
    this.#fileSystems = new GuestSurvey({
      ask: (vm) => this.#askGuest(vm),
      freshMs: (_, vm) => clock() - (this.upSince(vm) ?? 0) < BOOT_MS ? BOOTING_FRESH_MS : FRESH_MS,
      graceMs: GRACE_MS,
      retryMs: FRESH_MS,
      canAnswer: (vm) => monitor.domain(vm)?.runstate === Runstate.running,
      isSlow: (vm) => hypervisor.agents.isSlow(vm),
      clock,
      log,
    });
    this.#subscriptions.use(monitor.onSample(() => {
      const guests = this.#guests();
      inBackground(this.#runs.refresh(guests));
      inBackground(this.#fileSystems.refresh(guests));
    }));
    this.#subscriptions.use(monitor.onEvent((event) => {
      // Its disks may have changed.
      const isRedefined = event.kind === "lifecycle" && event.event === LifecycleEvent.defined;
      if (isRedefined || event.kind === "device" || event.kind === "block_job") {
        this.#runs.expedite(event.uuid);
        if (!hypervisor.agents.isSlow(event.uuid)) this.#fileSystems.expedite(event.uuid);
      }
    }));
  }

  /** When a guest was started, on whichever host. */
  upSince(vm: string): number | undefined {
    return this.#runs.answerOf(vm)?.upSince;
  }

  /** The fullest first. Undefined if no agent answers. */
  fileSystems(vm: string): readonly GuestFileSystem[] | undefined {
    return this.#fileSystems.answerOf(vm);
  }

  async metrics(vm: string): Promise<VmMetrics> {
    const { monitor } = this.#o;
    const domain = monitor.domain(vm);
    if (domain === undefined || !isActive(domain)) return { disks: [] };
    if (this.#runs.answerOf(vm)?.processStart !== this.#processStart(domain)) {
      await settlesWithin(PATIENCE_MS, this.#runs.refresh(this.#guests()));
    }
    const { load, diskLoads = [] } = monitor.usage.counters(vm) ?? {};
    return {
      upsince: this.upSince(vm),
      ...guestUsageOf(load),
      disks: diskLoads.flatMap(([target, diskLoad]) => {
        const path = this.#runs.answerOf(vm)?.paths.get(target);
        return path ? [{ path, target, ...guestUsageOf(diskLoad) }] : [];
      }),
      filesystems: this.fileSystems(vm),
    };
  }

  facts(): readonly VmFacts[] {
    return Array.from(this.#o.monitor.domains(), (domain) => {
      const { uuid, stats } = domain;
      const started = this.#processStart(domain);
      const isCurrent = started === this.#runs.answerOf(uuid)?.processStart;
      return {
        uuid,
        disksize: stats.disk_capacity,
        started,
        ...isCurrent && { upsince: this.upSince(uuid), fullest: this.fileSystems(uuid)?.[0] },
      };
    });
  }

  [Symbol.dispose](): void {
    this.#subscriptions.dispose();
    for (const { uuid } of this.#o.monitor.domains()) this.#forget(uuid);
  }

  /** The VMs that have a QEMU. What was known of an earlier one is forgotten. */
  #guests(): readonly string[] {
    if (this.#o.hypervisor.driver !== "QEMU") return [];
    const guests = [...this.#o.monitor.domains()].filter((domain) =>
      isActive(domain) && domain.xml !== undefined
    );
    for (const domain of guests) {
      const run = this.#runs.answerOf(domain.uuid);
      if (run && run.processStart !== this.#processStart(domain)) this.#forget(domain.uuid);
    }
    return guests.map(({ uuid }) => uuid);
  }

  #forget(vm: string): void {
    this.#runs.forget(vm);
    this.#fileSystems.forget(vm);
  }

  #processStart(domain: LocalDomain | undefined): number | undefined {
    return domain && isActive(domain) ? processStart(this.#o.hypervisor, domain) : undefined;
  }

  async #readRun(vm: string): Promise<Run> {
    const { hypervisor, monitor } = this.#o;
    const started = this.#processStart(monitor.domain(vm));
    const live = await hypervisor.liveXml(vm);
    const upSince = carriedStart(live, monitor.domain(vm)?.xml) ?? started;
    return { processStart: started, upSince, paths: pathsByTarget(live) };
  }

  async #askGuest(vm: string): Promise<readonly GuestFileSystem[] | undefined> {
    const { hypervisor, monitor, log } = this.#o;
    const live = await hypervisor.liveXml(vm);
    const hasAgent = hasConnectedAgent(live);
    // VMs of other tools usually lack the statistics.
    const mayHaveDriver = hasAgent || monitor.usage.counters(vm)?.usedKiB !== undefined;
    if (mayHaveDriver && lacksMemoryStatistics(live)) {
      await hypervisor.setMemoryStatsPeriod(vm, STATISTICS_PERIOD_S)
        .catch(unlessDefect(log, "cannot enable the memory statistics of a guest", { vm }));
    }
    if (!hasAgent) return undefined; // libvirt would log an error
    try {
      return fullestFirst(withDisks(await hypervisor.agents.fileSystems(vm), live)).slice(
        0,
        FILE_SYSTEMS_MAX,
      );
    } catch (error) {
      if (error instanceof VirtxError && error.code === "no_guest_agent") return undefined;
      throw error;
    }
  }
}
