// SPDX-License-Identifier: GPL-2.0-or-later
import { logPeriodicFailure } from "../../../../diagnostics/defect.ts";
import type { Logger } from "../../../../diagnostics/log.ts";
import { type FenceDevice, isPoolDevice } from "../../../../model/cluster/fence.ts";
import { VirtxError } from "../../../../model/error.ts";
import type { HostLease } from "../../../../model/lease.ts";
import { Job } from "../../../../std/regularly.ts";
import type { Timers } from "../../../../std/timers.ts";
import { HEARTBEAT_MS, Silence } from "../../model/silence.ts";
import type { FenceDevices } from "./devices.ts";
import type { Heartbeat, PoolFence } from "./pool_fence.ts";
import type { Presence } from "./ports.ts";

const SURVEY_MS = 5_000;
const LOOK_MS = 500;
/** /vms stalls when a host dies, so what HA has seen before counts for this long. */
const BLIND_MS = 120_000;
/** How many hosts watch a suspect, and how many suspects a host watches. */
const WATCHERS = 3, SUSPECTS = 2;

export interface SilenceWatchOptions {
  readonly devices: Pick<FenceDevices, "all" | "login" | "watch">;
  readonly pool: () => Promise<Pick<PoolFence, "survey" | "beat" | "heartbeat" | "ping" | "cutOff">>;
  readonly presence: Presence;
  readonly isWanted: (host: string, blindMs?: number) => boolean;
  readonly self: string;
  readonly timers: Timers;
  readonly log: Logger;
}

interface Suspect {
  readonly silence: Silence;
  /** The heartbeat on which it was evicted. */
  last?: Heartbeat;
  isOver?: boolean;
}

/**
 * The part of Fencer for hosts whose device is a pool. Their leases renew too seldom to tell anything, so a
 * host is cut off once it is silent both on the network and, with its guests, towards the storage.
 */
export class SilenceWatch implements Disposable {
  readonly #silences = new Map<string, Suspect>();
  readonly #jobs = new DisposableStack();
  #ring: readonly FenceDevice[] | undefined;

  /** @param attempt runs one task at a time for a host, and revokes the lease that it returns */
  constructor(
    private readonly o: SilenceWatchOptions,
    attempt: (host: string, task: () => Promise<HostLease | undefined>) => void,
  ) {
    const { devices, pool, self, timers, log } = o;
    const own = (): FenceDevice | undefined => this.#devices.find(({ host }) => host === self);
    const every = (ms: number, task: () => unknown): Job =>
      this.#jobs.use(
        new Job(task, {
          timers,
          pauseMs: () => ms,
          onFailure: (error, failures) =>
            failures === 1 && logPeriodicFailure(log, "cannot write this host's heartbeat", error),
        }),
      ).runIn(0);
    let login: Awaited<ReturnType<FenceDevices["login"]>> | undefined;
    this.#jobs.use(devices.watch(() => login = this.#ring = undefined));
    every(SURVEY_MS, async () => await (await pool()).survey(own() && (login ??= await devices.login(self))));
    every(HEARTBEAT_MS, async () => {
      const device = own();
      if (device) await (await pool()).beat(device);
    });
    every(LOOK_MS, () => {
      for (const device of this.#suspects()) attempt(device.host, () => this.#look(device));
    });
  }

  [Symbol.dispose](): void {
    this.#jobs.dispose();
  }

  get #devices(): readonly FenceDevice[] {
    return this.#ring ??= this.o.devices.all.filter(isPoolDevice).sort((a, b) => a.host < b.host ? -1 : 1);
  }

  /** Each host watches those that follow it in a ring. */
  #suspects(): readonly FenceDevice[] {
    const { presence, self } = this.o, all = this.#devices, suspects: FenceDevice[] = [];
    for (const host of this.#silences.keys()) if (presence.mayBeActive(host)) this.#silences.delete(host);
    let nearer = 0;
    for (
      const device of [
        ...all.filter(({ host }) => host > self),
        ...all.filter(({ host }) => host < self),
      ]
    ) {
      if (presence.mayBeActive(device.host) && ++nearer === WATCHERS) break;
      if (this.#isSuspect(device.host) && suspects.push(device) === SUSPECTS) break;
    }
    return suspects;
  }

  #isSuspect(host: string): boolean {
    const { presence, isWanted } = this.o;
    return !presence.mayBeActive(host) && !this.#silences.get(host)?.isOver && isWanted(host, BLIND_MS) &&
      !this.#jobs.disposed;
  }

  async #look(device: FenceDevice): Promise<HostLease | undefined> {
    const { presence, timers, log } = this.o,
      { host } = device,
      pool = await this.o.pool(),
      began = timers.now();
    const suspect = this.#silences.getOrInsert(host, { silence: new Silence(began) });
    if (suspect.last) return await this.#cutOff(device, suspect, suspect.last);
    const { silence } = suspect;
    let last: Heartbeat;
    try {
      last = await pool.heartbeat(device);
      const isAlive = silence.hasMissedBeats(last.beat, began) &&
        (await Promise.all([pool.ping(device, last), presence.answers(host)])).includes(true);
      silence.observe(last.beat, timers.now(), isAlive);
    } catch (error) {
      silence.interrupt();
      throw error;
    }
    if (silence.excessMs < 0 || !this.#isSuspect(host)) return undefined;
    log.warn("evicting a host that answers neither other hosts nor the storage", {
      host: presence.nameOf(host),
      device: device.address,
    });
    return await this.#cutOff(device, suspect, suspect.last = last);
  }

  /** Later looks repeat this until the lease is revoked, or cannot be. */
  async #cutOff(device: FenceDevice, suspect: Suspect, last: Heartbeat): Promise<HostLease | undefined> {
    const lease = await (await this.o.pool()).cutOff(device, last).catch((error) => {
      suspect.isOver = error instanceof VirtxError && error.code === "conflict";
      throw error;
    });
    suspect.isOver = lease === undefined;
    return lease;
  }
}
