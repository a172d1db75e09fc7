// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Ends all guests of a host that shuts down. This needs only libvirt: the daemon may be down, and the shared
 * storage may hang. Nothing is recorded, so no VM counts as stopped on purpose.
 */
import { logFailure } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { readDefinition } from "../../host/definition.ts";
import { isPausedByIoError } from "../../host/runstate.ts";
import { DomainState, PausedReason } from "../../libvirt/bindings/constants.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { inStartOrder, type StartRule, startRuleOf } from "../../model/definition/start_order.ts";
import { inBackground } from "../../std/background.ts";
import type { Timers } from "../../std/timers.ts";
import { askToShutDown } from "./shutdown.ts";

const POLL_MS = 500;
/** A guest misses the request while it boots, migrates, or is frozen for a backup. */
const REPEAT_MS = 10_000;
/** How long a guest that cannot run is waited for. A job may have paused it for a moment. */
const HALTED_MS = 30_000;
/**
 * The share of the remaining time for which guests hold back those that shut down after them. So one that
 * ignores the request neither takes their time, nor ends the order among them.
 */
const TURN_SHARE = 1 / 3;

/** Dependencies of {@link HostShutdown}. */
export interface HostShutdownOptions {
  readonly hypervisor: Pick<
    Hypervisor,
    "activeDomains" | "agents" | "definition" | "destroy" | "liveXml" | "shutdown" | "state"
  >;
  /** Resumes a paused guest, unless another host may have taken its VM over. */
  readonly resume: (vm: string) => Promise<void>;
  readonly timers: Timers;
  readonly log: Logger;
}

interface Guest {
  readonly uuid: string;
  /** libvirt's name for it. */
  readonly domain: string;
  readonly name: string;
  readonly rule: StartRule;
  /** Undefined until its turn has come. */
  askAt?: number;
  isBeingAsked?: boolean;
  haltedSince?: number | undefined;
}

export class HostShutdown {
  readonly #o: HostShutdownOptions;
  /** The guests that have not ended, by UUID. */
  readonly #guests = new Map<string, Guest>();

  constructor(options: HostShutdownOptions) {
    this.#o = options;
  }

  /**
   * Asks the guests to shut down, in reverse start order, and powers off those that are left after the time.
   * @returns whether there were guests
   * @throws VirtxError if libvirt does not list them
   */
  async run(timeoutMs: number): Promise<boolean> {
    const { timers, log } = this.#o;
    const deadline = timers.now() + timeoutMs;
    await this.#refresh();
    if (this.#guests.size === 0) return false;
    log.info("shutting the guests down", { guests: this.#guests.size, timeout_s: timeoutMs / 1_000 });
    for (const group of inStartOrder(this.#guests.values(), ({ rule }) => rule).toReversed()) {
      const turnEnd = timers.now() + TURN_SHARE * (deadline - timers.now());
      await this.#shutDown(() => group.filter(({ uuid }) => this.#guests.has(uuid)), turnEnd);
    }
    // This includes guests that a start or a migration under way has added.
    await this.#shutDown(() => [...this.#guests.values()], deadline);
    await Promise.all([...this.#guests.values()].map((guest) => this.#powerOff(guest, "its time is up")));
    return true;
  }

  /** Waits until none of the guests is left, or until that time. Those of earlier turns are asked too. */
  async #shutDown(remaining: () => readonly Guest[], until: number): Promise<void> {
    const { timers, log } = this.#o;
    while (remaining().length > 0 && timers.now() < until) {
      for (const guest of remaining()) guest.askAt ??= timers.now();
      for (const guest of this.#guests.values()) {
        if (!guest.isBeingAsked && timers.now() >= (guest.askAt ?? Infinity)) inBackground(this.#ask(guest));
      }
      await new Promise<void>((resolve) => timers.after(POLL_MS, resolve));
      await this.#refresh().catch((error) => logFailure(log, "warn", "cannot list the guests", error));
    }
  }

  async #refresh(): Promise<void> {
    const { hypervisor, log } = this.#o;
    const active = new Map((await hypervisor.activeDomains()).map(({ uuid, name }) => [uuid, name]));
    for (const { uuid, name } of this.#guests.values()) {
      if (active.has(uuid)) continue;
      this.#guests.delete(uuid);
      log.info("guest has ended", { vm: uuid, name });
    }
    const added = [...active].filter(([uuid]) => !this.#guests.has(uuid));
    for (const guest of await Promise.all(added.map(([uuid, domain]) => this.#describe(uuid, domain)))) {
      this.#guests.set(guest.uuid, guest);
    }
  }

  async #describe(uuid: string, domain: string): Promise<Guest> {
    const { hypervisor, log } = this.#o;
    try {
      const { name, custom } = readDefinition(await hypervisor.definition(uuid), uuid).summary;
      return { uuid, domain, name, rule: startRuleOf(custom) };
    } catch (error) {
      logFailure(log, "warn", "cannot read the start order of a guest", error, { vm: uuid });
      return { uuid, domain, name: domain, rule: startRuleOf([]) };
    }
  }

  /** Runs in the background, so that a QEMU that hangs delays no other guest. */
  async #ask(guest: Guest): Promise<void> {
    const { timers, log } = this.#o;
    guest.isBeingAsked = true;
    try {
      await this.#request(guest);
    } catch (error) {
      const level = this.#guests.has(guest.uuid) ? "warn" : "debug";
      logFailure(log, level, "cannot shut a guest down yet", error, { vm: guest.uuid, name: guest.name });
    } finally {
      guest.askAt = timers.now() + REPEAT_MS;
      guest.isBeingAsked = false;
    }
  }

  async #request(guest: Guest): Promise<void> {
    const { hypervisor, resume, timers } = this.#o;
    const { state, reason } = await hypervisor.state(guest.uuid);
    const isPaused = state === DomainState.paused && reason === PausedReason.user;
    const isHalted = isPaused || isPausedByIoError(state, reason) ||
      state === DomainState.paused && reason === PausedReason.watchdog ||
      state === DomainState.crashed || state === DomainState.pmsuspended;
    guest.haltedSince = isHalted ? guest.haltedSince ?? timers.now() : undefined;
    if (timers.now() - (guest.haltedSince ?? Infinity) >= HALTED_MS) {
      return await this.#powerOff(guest, "it does not run");
    }
    if (isPaused) await resume(guest.uuid);
    if (isPaused || state === DomainState.running) await askToShutDown(this.#o, guest.uuid);
  }

  /** libvirt sends SIGTERM first, on which QEMU flushes the disks. */
  async #powerOff({ uuid, domain, name }: Guest, reason: string): Promise<void> {
    const { hypervisor, log } = this.#o;
    log.warn("powering a guest off", { vm: uuid, name, reason });
    await hypervisor.destroy(uuid, { graceful: false, name: domain }).catch((error) =>
      logFailure(log, "error", "cannot power a guest off", error, { vm: uuid, name })
    );
  }
}
