// SPDX-License-Identifier: GPL-2.0-or-later
import type { Readiness } from "../api/routes/service.ts";
import { NotifySocket } from "../posix/notify_socket.ts";
import { Job, pauseFor } from "../std/regularly.ts";
import { systemTimers, type Timers } from "../std/timers.ts";

/** How often the status is compared with what the service manager knows. */
const LOOK_MS = 1_000;
/**
 * How long virtxd waits to be ready before it counts as started anyway. What it still lacks then, such as the
 * shared storage, may take for ever, and a new start would not bring it.
 */
const READY_WITHIN_MS = 30_000;
/** The time between two signs of life that are expected if the unit has no WatchdogSec. */
const WATCHDOG_MS = 60_000;
/** systemd ignores messages of more than 4 KiB. */
const STATUS_LENGTH = 1_000;

/**
 * Tells the service manager, systemd, how virtxd is (sd_notify(3)): when it is ready, what it lacks, and that
 * it is alive. The signs of life depend on nothing but the event loop, which is what a restart can help.
 * libvirt, Serf and the storage may hang for ever, and the listeners are supervised by virtxd itself.
 */
export class ServiceManager implements Disposable {
  readonly #socket: Pick<NotifySocket, "send"> & Disposable;
  readonly #watchdogMs: number;
  readonly #timers: Timers;
  readonly #looks: Job;
  #readiness: (() => Readiness) | undefined;
  #servingSince = 0;
  #isReady = false;
  #isStopping = false;
  /** The last message that was sent, and when. */
  #told = "";
  #toldAt = 0;

  /**
   * @param socket where the service manager listens; it is disposed together with this
   * @param watchdogMs the time after which a service without a sign of life counts as dead
   */
  constructor(socket: Pick<NotifySocket, "send"> & Disposable, watchdogMs: number, timers: Timers) {
    this.#socket = socket;
    this.#watchdogMs = watchdogMs;
    this.#timers = timers;
    this.#looks = new Job(() => this.#look(), {
      timers,
      pauseMs: () => Math.min(pauseFor(LOOK_MS), watchdogMs / 4),
    })
      .run();
  }

  /** Returns undefined if no service manager started this process, or none that wants to be told. */
  static find(env: { get(name: string): string | undefined }): ServiceManager | undefined {
    const address = env.get("NOTIFY_SOCKET");
    if (!address) return undefined;
    const watchdogMs = Number(env.get("WATCHDOG_USEC") ?? 0) / 1_000 || WATCHDOG_MS;
    return new ServiceManager(new NotifySocket(address), watchdogMs, systemTimers);
  }

  /** virtxd serves requests from now on. @param readiness what /readyz says */
  serving(readiness: () => Readiness): void {
    this.#readiness = readiness;
    this.#servingSince = this.#timers.now();
    this.#looks.run();
  }

  /** virtxd accepts no more requests, and ends. */
  stopping(): void {
    this.#isStopping = true;
    this.#looks.run();
  }

  [Symbol.dispose](): void {
    this.#looks[Symbol.dispose]();
    this.#socket[Symbol.dispose]();
  }

  /** Sends what has changed, or a sign of life if it is time. */
  #look(): void {
    const message = this.#message();
    const now = this.#timers.now();
    if (message !== this.#told || now - this.#toldAt >= this.#watchdogMs / 2) {
      if (this.#socket.send(message)) [this.#told, this.#toldAt] = [message, now];
    }
  }

  #message(): string {
    // The watchdog only watches services that are ready. Starts and stops have time limits instead.
    const more = `EXTEND_TIMEOUT_USEC=${this.#watchdogMs * 1_000}`;
    if (this.#isStopping) return `STOPPING=1\n${more}\nSTATUS=Finishing what is under way`;
    if (this.#readiness === undefined) return `${more}\nSTATUS=Starting`;
    const readiness = this.#readiness();
    this.#isReady ||= readiness.ready || this.#timers.now() - this.#servingSince >= READY_WITHIN_MS;
    return `${this.#isReady ? "READY=1\nWATCHDOG=1" : more}\nSTATUS=${statusText(readiness)}`;
  }
}

/**
 * Returns one line, since a further one would be another message. Every user of the host can read it, so it
 * does not name the faults that are about VMs.
 */
function statusText({ ready, reasons, degraded }: Readiness): string {
  if (!ready) return `Not ready: ${reasons.join("; ").replace(/\p{Cc}+/gu, " ").slice(0, STATUS_LENGTH)}`;
  return degraded.length === 0 ? "Ready" : "Ready, with faults: see virtxd doctor";
}
