// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure, logPeriodicFailure } from "../../../../diagnostics/defect.ts";
import type { Logger } from "../../../../diagnostics/log.ts";
import type { Counter, Metrics } from "../../../../diagnostics/metrics.ts";
import type { Leases } from "../../../../lease/leases.ts";
import { isPoolDevice } from "../../../../model/cluster/fence.ts";
import { awaitPower } from "../../../../model/cluster/power_wait.ts";
import { errorMessage, VirtxError } from "../../../../model/error.ts";
import { msg } from "../../../../model/message.ts";
import { deadAfterS, type HostLease, type LeaseTiming } from "../../../../model/lease.ts";
import { inBackground } from "../../../../std/background.ts";
import { Job } from "../../../../std/regularly.ts";
import type { Timers } from "../../../../std/timers.ts";
import { BmcTrigger, TURN_MS } from "../../model/bmc_trigger.ts";
import { HEARTBEAT_MS } from "../../model/silence.ts";
import type { FenceDevices } from "./devices.ts";
import type { HeartbeatFile } from "./heartbeat_file.ts";
import type { Presence } from "./ports.ts";
import type { PowerSwitch } from "./power_switch.ts";
import { SilenceWatch, type SilenceWatchOptions } from "./silence_watch.ts";
import { isUnchanged, Renewals } from "../../../../lease/renewals.ts";

/** The pause between two reads of the lockspace, and that while Serf has lost a host with a live lease. */
const LOOK_MS = 1_000;
const ALERT_LOOK_MS = 500;
/** The pause between two questions to a device, and that after a failure. */
const AGAIN_MS = 1_000, RETRY_MS = 5_000;
/** How long each half of a restart may take. iDRAC refuses "on" for up to a minute after "off". */
const RESTART_MS = 300_000;

/** Dependencies of {@link Fencer}. */
export interface FencerOptions {
  readonly leases: Pick<Leases, "member" | "quietForS" | "hosts" | "hostLeases" | "revoke" | "exclusively">;
  readonly devices: Pick<FenceDevices, "all" | "open" | "login" | "watch">;
  readonly pool: SilenceWatchOptions["pool"];
  readonly heartbeats: Pick<HeartbeatFile, "read" | "write">;
  readonly presence: Presence;
  /** Whether VMs wait for the end of a host. If none does, its power is not cut. */
  readonly isWanted: SilenceWatchOptions["isWanted"];
  /** Is called when the leases of a host have been revoked. */
  readonly onProof?: () => void;
  /** Called when a device has proven that its host is dead, or has failed for a new reason. */
  readonly onOutcome?: (host: string, error?: unknown) => void;
  /** The UUID of this host. */
  readonly self: string;
  readonly timers: Timers;
  readonly metrics: Metrics;
  readonly log: Logger;
}

/**
 * Uses fence devices to prove that hosts are dead, sooner than their leases expire.
 *
 * Asking does no harm, so a device is asked as soon as its host has missed a renewal. Power is only cut if
 * nobody reaches the host, and either {@link BmcTrigger} says so or sanlock says that the host is failing,
 * which is when it has to end its guests anyway. A host cuts power under a lease that only one has at a time,
 * and looks again under it. So of two hosts that suspect each other, the second finds that the first renews.
 *
 * Only the answer "off" is proof. It is for the generation that was read before the device was asked.
 */
export class Fencer implements Disposable {
  readonly #o: FencerOptions;
  readonly #renewals: Renewals;
  readonly #results: Counter<"found_off" | "switched_off" | "failed">;
  /** The hosts whose devices are being asked, or were a moment ago. */
  readonly #busy = new Set<string>();
  /** What was last logged of each host's device. */
  readonly #failures = new Map<string, string>();
  /** The hosts that are yet to be powered on, with the switch of the latest cut. */
  readonly #restarts = new Map<string, PowerSwitch>();
  readonly #trigger = new BmcTrigger();
  readonly #looks: Job;
  readonly #beats: Job;
  #hasSuspects = false;
  #silences: SilenceWatch | undefined;
  #isDisposed = false;

  /** Begins to watch, until disposed. */
  constructor(options: FencerOptions) {
    this.#o = options;
    this.#renewals = new Renewals(options.self);
    this.#results = options.metrics.counter(
      "virtxd_fence_attempts_total",
      "What this host has found out or done by the fence devices of hosts that have stopped renewing",
      "result",
      ["found_off", "switched_off", "failed"],
    );
    const { leases, devices, timers, log } = options;
    let timing: LeaseTiming | undefined;
    this.#looks = new Job(() => {
      if (devices.all.some(isPoolDevice)) {
        this.#silences ??= new SilenceWatch(
          options,
          (host, cutOff) =>
            inBackground(this.#attempt(host, async () => {
              const lease = await cutOff();
              if (lease) await this.#revoke(host, lease, "switched_off");
            }, 0)),
        );
      }
      timing = !devices.all.every(isPoolDevice) ? leases.member?.timing : undefined;
      return timing && this.#look(timing);
    }, {
      timers,
      pauseMs: () => timing === undefined ? RETRY_MS : this.#hasSuspects ? ALERT_LOOK_MS : LOOK_MS,
      onFailure: (error) => logPeriodicFailure(log, "cannot read which hosts renew their leases", error),
    }).runIn(0);
    this.#beats = new Job(() => timing && this.#beat(), {
      timers,
      pauseMs: () => HEARTBEAT_MS,
      onFailure: (error, failures) =>
        failures === 1 && logPeriodicFailure(log, "cannot write this host's heartbeat", error),
    }).runIn(LOOK_MS);
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true;
    this.#looks[Symbol.dispose]();
    this.#beats[Symbol.dispose]();
    this.#silences?.[Symbol.dispose]();
  }

  /** Hosts without a BMC write it too, since it tells them whether the storage works. */
  async #beat(): Promise<void> {
    const { heartbeats, self, timers } = this.#o;
    const own = this.#renewals.leaseOf(self);
    if (!own?.stamp) return;
    await heartbeats.write(self, own);
    this.#trigger.wrote(timers.now());
  }

  async #look(timing: LeaseTiming): Promise<void> {
    const { leases, devices, presence, self, timers } = this.#o;
    const renewals = this.#renewals;
    const all = await leases.hostLeases();
    renewals.observe(all, timers.now());
    const watched = devices.all.filter((device) => !isPoolDevice(device)).flatMap(({ host }) => {
      const lease = all.get(host);
      // Once the lease has expired, that is the proof, and the device is left alone.
      const isLive = lease?.stamp && renewals.silenceMs(host) < 1_000 * deadAfterS(timing);
      return isLive && host !== self ? [[host, lease] as const] : [];
    });
    await this.#readHeartbeats(new Map(watched.filter(([host]) => !presence.mayBeActive(host))));
    for (const [host, seen] of watched) {
      const dueForMs = this.#dueForMs(host, seen);
      if (dueForMs < 0 && !renewals.hasMissed(host)) this.#failures.delete(host);
      else if (dueForMs >= this.#rankIn(all) * TURN_MS || renewals.hasMissed(host, renewals.rank * TURN_MS)) {
        inBackground(this.#attempt(host, () => this.#fence(host, seen)));
      }
    }
  }

  /** Without heartbeats, the leases alone decide. */
  async #readHeartbeats(suspects: ReadonlyMap<string, HostLease>): Promise<void> {
    const { heartbeats, timers, log } = this.#o;
    this.#hasSuspects = suspects.size > 0;
    try {
      this.#trigger.observe(await heartbeats.read(suspects), timers.now());
    } catch (error) {
      this.#trigger.observe(new Map(), timers.now());
      logFailure(log, "debug", "cannot read the heartbeats", error);
    }
  }

  #dueForMs(host: string, seen: HostLease): number {
    return this.#trigger.dueForMs(host, seen, this.#renewals.silenceMs(host), this.#o.timers.now());
  }

  /** How many hosts have their turn before this one. Serf knows sooner than the leases which are left. */
  #rankIn(leases: ReadonlyMap<string, HostLease>): number {
    const { presence, self } = this.#o;
    const own = leases.get(self)?.id ?? 0;
    return [...leases].filter(([host, { id, stamp }]) => id < own && stamp && presence.mayBeActive(host))
      .length;
  }

  async #attempt(host: string, fence: () => Promise<void>, pauseMs = AGAIN_MS): Promise<void> {
    const { presence, log } = this.#o;
    if (this.#busy.has(host)) return;
    this.#busy.add(host);
    try {
      await fence();
    } catch (error) {
      pauseMs = RETRY_MS;
      this.#results.add("failed");
      const level = this.#failures.get(host) === errorMessage(error) ? "debug" : "warn";
      this.#failures.set(host, errorMessage(error));
      if (level === "warn") this.#o.onOutcome?.(host, error);
      logFailure(log, level, "a fence device gives no proof", error, { host: presence.nameOf(host) });
    }
    await this.#pause(pauseMs);
    this.#busy.delete(host);
  }

  async #fence(host: string, seen: HostLease): Promise<void> {
    const { leases, devices, presence, timers, log } = this.#o;
    const { device, power } = await devices.open(host);
    const [state, answers] = await Promise.all([power.state(), presence.answers(host)]);
    if (answers) return;
    if (state === "off") return void await this.#revoke(host, seen, "found_off");
    if (!await this.#mayCut(host, seen)) return;
    await leases.exclusively(async () => {
      if (!await this.#mayCut(host, seen)) return;
      const fields = { host: presence.nameOf(host), device: device.address };
      log.warn("cutting the power of a host that neither answers nor renews its leases", fields);
      let isSpared = false;
      try {
        // A slow device may have given the host time to recover.
        await power.turn("off", async () => {
          isSpared = !await this.#mayCut(host, seen);
          if (isSpared) throw new VirtxError("conflict", msg`the host no longer needs to be fenced`);
        }).catch(async (error) => {
          if (!(error instanceof VirtxError) || error.kind === "conflict") throw error;
          await awaitPower(power, "off", { timers, limitMs: RETRY_MS }); // perhaps only the answer was lost
        });
        if (await awaitPower(power, "off", { timers, isWanted: () => !this.#isDisposed })) {
          await this.#revoke(host, seen, "switched_off");
        }
      } finally {
        if (device.poweron && !isSpared) inBackground(this.#restart(host, seen, power));
      }
    }).catch((error) => {
      if (!(error instanceof VirtxError) || error.code !== "lease_held") throw error; // another host does it
    });
  }

  async #mayCut(host: string, seen: HostLease): Promise<boolean> {
    const { leases, presence, isWanted } = this.#o;
    if (!isWanted(host) || presence.mayBeActive(host)) return false;
    const told = (await leases.hosts()).find(({ id }) => id === seen.id);
    if (!isUnchanged(seen, (await leases.hostLeases()).get(host)) || this.#isDisposed) return false;
    // A host that holds its guests on this one's promise fails to renew, too.
    const isFailing = told?.state === "failing" && told.generation === seen.generation && !leases.quietForS;
    return isFailing && this.#renewals.hasMissed(host) || this.#dueForMs(host, seen) >= 0;
  }

  /**
   * Powers a host on after a cut, also if the answer was lost or "off" comes late: whoever finds the host off
   * then cannot tell that it was fenced. It runs without the exclusive lease, which other fences need.
   */
  async #restart(host: string, seen: HostLease, power: PowerSwitch): Promise<void> {
    const { presence, timers, log } = this.#o;
    const fields = { host: presence.nameOf(host) };
    this.#restarts.set(host, power);
    const isLatest = (): boolean => this.#restarts.get(host) === power;
    const isWanted = (): boolean => isLatest() && !this.#isDisposed && !presence.mayBeActive(host);
    const wait = { timers, limitMs: RESTART_MS, pollMs: RETRY_MS, isWanted };
    try {
      if (!await awaitPower(power, "off", wait)) return;
      await this.#revoke(host, seen, "switched_off"); // the proof must be stored while it is true
      if (await awaitPower(power, "on", { ...wait, command: () => power.turn("on") })) {
        log.info("switched a fenced host on again", fields);
      }
    } catch (error) {
      logFailure(log, "warn", "cannot switch a fenced host on again", error, fields);
    } finally {
      if (isLatest()) this.#restarts.delete(host);
    }
  }

  async #revoke(host: string, seen: HostLease, result: "found_off" | "switched_off"): Promise<void> {
    const { leases, presence, log } = this.#o;
    if (!await leases.revoke(seen, "fence")) return;
    this.#results.add(result);
    const { generation } = seen;
    log.warn("a host is dead", { host: presence.nameOf(host), proof: "fence", result, generation });
    this.#o.onProof?.();
    this.#o.onOutcome?.(host);
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.#o.timers.after(ms, resolve));
  }
}
