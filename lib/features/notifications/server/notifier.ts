// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure, unlessDefect } from "../../../diagnostics/defect.ts";
import type { Health } from "../../../diagnostics/health.ts";
import type { Logger } from "../../../diagnostics/log.ts";
import { errorMessage } from "../../../model/error.ts";
import { inBackground } from "../../../std/background.ts";
import type { Clock } from "../../../std/clock.ts";
import { Coalescer } from "../../../std/coalescer.ts";
import { parseIfJson } from "../../../std/json.ts";
import type { Timers } from "../../../std/timers.ts";
import { isForPeople, type Ledger, type NotifyTarget } from "../schema/targets.ts";
import * as z from "../../../wire/zod.ts";
import type { Snapshot } from "../../../problems/problem_list.ts";
import { isWanted } from "./filter.ts";
import { Heartbeats } from "./heartbeats.ts";
import { Summaries } from "./summaries.ts";
import type { Batch } from "./message.ts";
import { entryOf, Outbox, StoredOutbox } from "./outbox.ts";

/** How long a notice waits for others, and the pause between two messages. */
const GROUP_MS = 3_000, PAUSE_MS = 15_000;
/** A message for people waits until no notice has come for a while, but not for ever. */
const QUIET_MS = 8_000;
const GATHER_MAX_MS = 40_000;
/** How long a sender leaves a notice to the one before it. Longer than a pause and a delivery. */
const STANDBY_MS = 60_000;
const RETRY_MS = 4_000, RETRY_MAX_MS = 120_000;
const BATCH_MAX = 100;

export interface NotifierOptions {
  readonly self: string;
  readonly targets: () => Iterable<NotifyTarget>;
  /** The hosts that send, in order of precedence. */
  readonly senders: () => readonly string[];
  readonly snapshot: () => Promise<Snapshot>;
  readonly ledgerOf: (host: string, target: string) => Promise<Ledger>;
  /** Resolves with a warning if only some recipients got it. */
  readonly send: (target: NotifyTarget, batch: Batch) => Promise<string | undefined>;
  readonly sendSummary: (target: NotifyTarget) => Promise<unknown>;
  readonly sendHeartbeat: (target: NotifyTarget) => Promise<void>;
  /** What `save` was last given. */
  readonly stored: string | undefined;
  readonly save: (text: string) => Promise<void>;
  readonly clock: Clock;
  readonly timers: Pick<Timers, "now">;
  readonly health: Health;
  readonly log: Logger;
}

interface Channel {
  readonly outbox: Outbox;
  notBefore: number;
  failures: number;
  /** The senders when their ledgers were last fetched. */
  senders?: string;
  delivery?: Promise<void> | undefined;
}

/** Decides when this host sends which notifications. A target that hangs delays no other. */
export class Notifier implements AsyncDisposable {
  readonly #o: NotifierOptions;
  readonly #channels = new Map<string, Channel>();
  readonly #stored: Record<string, z.output<typeof StoredOutbox>>;
  readonly #saves = new Coalescer<void>(() => this.#save());
  readonly #heartbeats: Heartbeats;
  readonly #summaries: Summaries;
  /** The ID of the target behind each reported failure. */
  readonly #failing = new Map<string, string>();

  constructor(options: NotifierOptions) {
    this.#o = options;
    const { data } = z.record(z.string(), StoredOutbox).safeParse(parseIfJson(options.stored ?? "{}"));
    if (!data) options.log.warn("the notification queue is damaged, and starts empty");
    this.#stored = data ?? {};
    this.#heartbeats = new Heartbeats({
      ...options,
      call: options.sendHeartbeat,
      report: (target, reason) => this.#report(target, reason, "heartbeat"),
    });
    this.#summaries = new Summaries({
      ...options,
      send: options.sendSummary,
      catchUp: (outbox) => this.#catchUp(outbox),
      report: (target, reason) => this.#report(target, reason, "summary"),
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#channels.values().map(({ delivery }) => delivery));
    await this.#heartbeats[Symbol.asyncDispose]();
    await this.#summaries[Symbol.asyncDispose]();
    await this.#saves.run();
  }

  /** What this host knows to have reached the target with this ID. */
  ledger(target: string): Ledger {
    return (this.#channels.get(target)?.outbox ?? this.#stored[target])?.delivered ?? [];
  }

  /** Ends the failure of a target that may work again, and retries what it has missed without a pause. */
  noteRepair(target: string): void {
    const channel = this.#channels.get(target);
    if (channel === undefined) return;
    if (channel.outbox.queue.length === 0) this.#report(channel.outbox.target, undefined);
    else if (channel.failures > 0) channel.notBefore = 0;
  }

  /** Queues what has changed, and starts the deliveries that are due. */
  async step(): Promise<void> {
    const { self, senders, clock, timers } = this.#o;
    const all = [...this.#o.targets()];
    const targets = new Map(all.filter(({ heartbeat }) => !heartbeat).map((target) => [target.id, target]));
    for (const [id, { outbox }] of this.#channels) {
      if (!targets.has(id) && this.#channels.delete(id)) this.#report(outbox.target, undefined);
    }
    for (const [id, target] of targets) {
      const channel = this.#channels.get(id);
      if (channel) {
        // The recipient that the server has refused may be gone.
        if (String(channel.outbox.target.to) !== String(target.to)) this.noteRepair(id);
        channel.outbox.target = target;
        continue;
      }
      const outbox = new Outbox(target, timers.now(), this.#stored[id]);
      this.#channels.set(id, { outbox, notBefore: 0, failures: 0 });
      delete this.#stored[id];
    }
    const channels = [...this.#channels.values()], order = senders(), isSender = order.includes(self);
    if (channels.some(({ outbox }) => isSender || outbox.hasOpen)) {
      const snapshot = await this.#o.snapshot();
      for (const { outbox } of channels) {
        outbox.observe(snapshot, { now: timers.now(), time: clock(), isSender });
      }
      await this.#saves.run();
    }
    for (const channel of channels) {
      if (channel.delivery || timers.now() < channel.notBefore) continue;
      // A host that has just become a sender learns what is open, so that it can report the end.
      if (!this.#isGathered(channel) && !(isSender && channel.senders !== order.join())) continue;
      channel.senders = order.join();
      inBackground(channel.delivery = this.#deliver(channel).finally(() => channel.delivery = undefined));
    }
    this.#summaries.step(channels.map(({ outbox }) => outbox), order.indexOf(self));
    this.#heartbeats.step(isSender && this.#canNotify ? all.filter(({ heartbeat }) => heartbeat) : []);
  }

  /** False if a target fails, and no other one can say so. Then only a missing heartbeat can. */
  get #canNotify(): boolean {
    const failing = new Set(this.#failing.values());
    const targets = Array.from(this.#channels.values(), ({ outbox }) => outbox.target);
    return !targets.some(({ id }) => failing.has(id)) ||
      targets.some((target) =>
        !failing.has(target.id) && isWanted(target, "notification_failing", "warning")
      );
  }

  #hasWaited({ outbox: { queue: [oldest] } }: Channel, ms: number): boolean {
    return oldest !== undefined && this.#o.timers.now() - oldest.at >= ms;
  }

  #isGathered(channel: Channel): boolean {
    const { queue, target } = channel.outbox;
    if (!isForPeople(target)) return this.#hasWaited(channel, GROUP_MS);
    const newest = queue.at(-1);
    return newest !== undefined && this.#o.timers.now() - newest.at >= QUIET_MS ||
      this.#hasWaited(channel, GATHER_MAX_MS);
  }

  async #deliver(channel: Channel): Promise<void> {
    const { self, senders, send, timers, log } = this.#o;
    const { outbox } = channel, { target } = outbox;
    // A standby asks early, because a sender that has died can no longer say what it delivered.
    await this.#catchUp(outbox);
    let pauseMs = 0;
    const rank = [...senders(), self].indexOf(self);
    if (this.#isGathered(channel) && this.#hasWaited(channel, GROUP_MS + rank * STANDBY_MS)) {
      const max = isForPeople(target) ? Infinity : BATCH_MAX;
      const notices = outbox.queue.slice(0, max), { dropped } = outbox;
      try {
        this.#report(target, await send(target, { notices, dropped }));
        log.info("notification sent", { target: target.name, notices: notices.length });
        outbox.dropped -= dropped;
        outbox.acknowledge(notices.map(entryOf));
        channel.failures = 0;
        if (notices.length < max) pauseMs = PAUSE_MS;
      } catch (error) {
        logFailure(log, "warn", "cannot send a notification", error, { target: target.name });
        pauseMs = Math.min(RETRY_MS * 2 ** channel.failures++, RETRY_MAX_MS);
        if (channel.failures > 1) this.#report(target, errorMessage(error));
      }
    } else if (outbox.queue.length === 0) {
      channel.failures = 0;
      this.#report(target, undefined);
    }
    channel.notBefore = timers.now() + pauseMs;
    await this.#saves.run();
  }

  /** Learns what the other senders have delivered. */
  async #catchUp(outbox: Outbox): Promise<void> {
    const { self, senders, ledgerOf, log } = this.#o;
    await Promise.all(
      senders().filter((host) => host !== self).map((host) =>
        ledgerOf(host, outbox.target.id).then(
          (ledger) => outbox.acknowledge(ledger),
          unlessDefect(log, "cannot ask what a host has notified"),
        )
      ),
    );
  }

  #report({ id, name }: NotifyTarget, reason: string | undefined, what: string = "notifications"): void {
    const { health } = this.#o;
    const key = `${what} to ${id}`;
    if (reason === undefined || what === "notifications" && !this.#channels.has(id)) {
      health.clear(key);
      this.#failing.delete(key);
      return;
    }
    this.#failing.set(key, id);
    health.report(key, { code: "notification_failing", subject: `object:notify/${name}`, reason, cause: id });
  }

  /** Never fails: a full disk is something to notify about. */
  async #save(): Promise<void> {
    const { save, health } = this.#o;
    const outboxes = Array.from(this.#channels.values(), ({ outbox }) => outbox);
    if (!outboxes.some(({ isDirty }) => isDirty)) return;
    for (const outbox of outboxes) outbox.isDirty = false;
    try {
      await save(JSON.stringify(Object.fromEntries(outboxes.map((outbox) => [outbox.target.id, outbox]))));
      health.clear("notification queue");
    } catch (error) {
      for (const outbox of outboxes) outbox.isDirty = true;
      const reason = `the notification queue cannot be saved: ${errorMessage(error)}`;
      health.report("notification queue", { code: "state_unwritable", reason });
    }
  }
}
