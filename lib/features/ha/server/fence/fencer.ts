// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure, logPeriodicFailure } from "../../../../diagnostics/defect.ts";
import type { Logger } from "../../../../diagnostics/log.ts";
import type { Counter, Metrics } from "../../../../diagnostics/metrics.ts";
import type { Leases } from "../../../../lease/leases.ts";
import { isPoolDevice } from "../../../../model/cluster/fence.ts";
import { errorMessage, VirtxError } from "../../../../model/error.ts";
import { deadAfterS, type HostLease, type LeaseTiming } from "../../../../model/lease.ts";
import { inBackground } from "../../../../std/background.ts";
import { Job } from "../../../../std/regularly.ts";
import type { Timers } from "../../../../std/timers.ts";
import type { FenceDevices } from "./devices.ts";
import type { Presence } from "./ports.ts";
import type { PowerSwitch } from "./power_switch.ts";
import { SilenceWatch, type SilenceWatchOptions } from "./silence_watch.ts";
import { isUnchanged, Renewals } from "../../../../lease/renewals.ts";

/** Controllers are slow, so hosts do not all ask at once: each begins this much after the one before. */
const TURN_MS = 3_000;
/** The pause between two questions to a device, and that after a failure. */
const AGAIN_MS = 1_000, RETRY_MS = 5_000;
/** How often a device is asked after it was told to cut the power, and the pause in between. */
const READ_BACKS = 40, READ_BACK_MS = 500;

/** Dependencies of {@link Fencer}. */
export interface FencerOptions {
  readonly leases: Pick<Leases, "member" | "hosts" | "hostLeases" | "revoke" | "exclusively">;
  readonly devices: Pick<FenceDevices, "all" | "open" | "login" | "watch">;
  readonly pool: SilenceWatchOptions["pool"];
  readonly presence: Presence;
  /** Whether VMs wait for the end of a host. If none does, its power is not cut. */
  readonly isWanted: SilenceWatchOptions["isWanted"];
  /** The UUID of this host. */
  readonly self: string;
  readonly timers: Timers;
  readonly metrics: Metrics;
  readonly log: Logger;
}

/**
 * Uses fence devices to prove that hosts are dead, sooner than their leases expire.
 *
 * Asking does no harm, so a device is asked as soon as its host has missed a renewal. Power is only cut when
 * sanlock says that the host is failing, which is when that host has to end its guests anyway, and if nobody
 * reaches it. A host cuts power under a lease that only one has at a time, and looks again under it. So of
 * two hosts that suspect each other, the second finds that the first renews.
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
  readonly #looks: Job;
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
      pauseMs: () => timing === undefined ? RETRY_MS : Math.max(500, 250 * timing.ioTimeoutS),
      onFailure: (error) => logPeriodicFailure(log, "cannot read which hosts renew their leases", error),
    }).runIn(0);
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true;
    this.#looks[Symbol.dispose]();
    this.#silences?.[Symbol.dispose]();
  }

  async #look(timing: LeaseTiming): Promise<void> {
    const { leases, devices, self, timers } = this.#o;
    this.#renewals.observe(await leases.hostLeases(), timers.now());
    for (const { host } of devices.all.filter((device) => !isPoolDevice(device))) {
      const seen = this.#renewals.leaseOf(host);
      if (!this.#renewals.hasMissed(host)) this.#failures.delete(host);
      else if (seen && host !== self && this.#isDue(host, timing)) {
        inBackground(this.#attempt(host, () => this.#fence(host, seen)));
      }
    }
  }

  /** Once the lease has expired, that is the proof, and the device is left alone. */
  #isDue(host: string, timing: LeaseTiming): boolean {
    const renewals = this.#renewals;
    return renewals.hasMissed(host, renewals.rank * TURN_MS) &&
      renewals.silenceMs(host) < 1_000 * deadAfterS(timing);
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
      logFailure(log, level, "a fence device gives no proof", error, { host: presence.nameOf(host) });
    }
    await this.#pause(pauseMs);
    this.#busy.delete(host);
  }

  async #fence(host: string, seen: HostLease): Promise<void> {
    const { leases, devices, presence, log } = this.#o;
    const { device, power } = await devices.open(host);
    const [state, answers] = await Promise.all([power.state(), presence.answers(host)]);
    if (answers) return;
    if (state === "off") return void await this.#revoke(host, seen, "found_off");
    if (!await this.#mayCut(host, seen)) return;
    await leases.exclusively(async () => {
      if (!await this.#mayCut(host, seen)) return;
      const fields = { host: presence.nameOf(host), device: device.address };
      log.warn("cutting the power of a host that neither answers nor renews its leases", fields);
      await power.turn("off");
      await this.#untilOff(power);
      await this.#revoke(host, seen, "switched_off");
      if (!device.poweron) return;
      await power.turn("on");
      log.info("switched a fenced host on again", fields);
    }).catch((error) => {
      if (!(error instanceof VirtxError) || error.code !== "lease_held") throw error; // another host does it
    });
  }

  async #mayCut(host: string, seen: HostLease): Promise<boolean> {
    const { leases, presence, isWanted } = this.#o;
    if (!isWanted(host) || presence.mayBeActive(host)) return false;
    const told = (await leases.hosts()).find(({ id }) => id === seen.id);
    return told?.state === "failing" && told.generation === seen.generation &&
      isUnchanged(seen, (await leases.hostLeases()).get(host)) && this.#renewals.hasMissed(host) &&
      !this.#isDisposed;
  }

  async #untilOff(power: PowerSwitch): Promise<void> {
    for (let left = READ_BACKS; await power.state() !== "off"; left--) {
      if (left === 0) throw new VirtxError("timeout", "it did not confirm the power-off");
      await this.#pause(READ_BACK_MS);
    }
  }

  async #revoke(host: string, seen: HostLease, result: "found_off" | "switched_off"): Promise<void> {
    const { leases, presence, log } = this.#o;
    if (!await leases.revoke(seen, "fence")) return;
    this.#results.add(result);
    const { generation } = seen;
    log.warn("a host is dead", { host: presence.nameOf(host), proof: "fence", result, generation });
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.#o.timers.after(ms, resolve));
  }
}
