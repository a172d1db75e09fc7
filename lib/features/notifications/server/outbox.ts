// SPDX-License-Identifier: GPL-2.0-or-later
import { bySeverity } from "../../../model/problem_codes.ts";
import { type Ledger, LedgerSchema, matchesCode, type NotifyTarget } from "../schema/targets.ts";
import { type ClusterProblem, ClusterProblemSchema } from "../../../wire/problem_list.ts";
import * as z from "../../../wire/zod.ts";
import type { Snapshot } from "../../../problems/problem_list.ts";

const QUEUE_MAX = 1_000, ENDED_MAX = 2_000;
/** How long a problem must be present to start, and absent to end. */
const START_MS = 3_000, END_MS = 10_000;

const NoticeSchema = z.object({
  type: z.enum(["problem", "resolved", "event"]),
  /** Counts the notifications of a problem. Odd while it is open. */
  n: z.int(),
  time: z.number(),
  problem: ClusterProblemSchema,
});
export type Notice = z.DataOf<typeof NoticeSchema>;

export const StoredOutbox = z.object({
  seen: LedgerSchema,
  delivered: LedgerSchema,
  queue: z.array(NoticeSchema),
  dropped: z.int(),
});

/** What one target has been told, and has yet to be told. It does no I/O. See internals/problems.md. */
export class Outbox {
  /** `at` is monotonic. */
  queue: (Notice & { readonly at: number })[];
  /** Notices lost to a full queue since the last delivery. */
  dropped: number;
  isDirty = false;
  readonly #seen: Map<string, Ledger[number]>;
  readonly #delivered: Map<string, Ledger[number]>;
  /** Since when each transition has been waiting for its delay. */
  #changing = new Map<string, number>();

  /** @param target is replaced when its settings change */
  constructor(public target: NotifyTarget, now: number, stored?: z.DataOf<typeof StoredOutbox>) {
    this.#seen = new Map(stored?.seen.map((entry) => [entry.id, entry]));
    this.#delivered = new Map(stored?.delivered.map((entry) => [entry.id, entry]));
    this.queue = stored?.queue.map((notice) => ({ ...notice, at: now })) ?? [];
    this.dropped = stored?.dropped ?? 0;
  }

  get delivered(): Ledger {
    return [...this.#delivered.values()];
  }

  get hasOpen(): boolean {
    return this.#seen.values().some(({ open }) => open);
  }

  toJSON(): z.DataOf<typeof StoredOutbox> {
    return {
      seen: [...this.#seen.values()],
      delivered: this.delivered,
      queue: this.queue,
      dropped: this.dropped,
    };
  }

  /** Queues what has changed. A host that is no longer a sender only ends what it has open. */
  observe(
    { problems, events, isOver }: Snapshot,
    { now, time, isSender }: { readonly now: number; readonly time: number; readonly isSender: boolean },
  ): void {
    const changing = new Map<string, number>();
    const queueAfter = (ms: number, type: Notice["type"], problem: ClusterProblem, n: number) => {
      const key = `${n} ${problem.id}`, since = this.#changing.get(key) ?? now;
      if (now - since < ms) return void changing.set(key, since);
      const notice = { type, n, time, problem, at: now };
      this.queue.push(notice);
      this.#see(entryOf(notice));
    };
    for (const problem of problems) {
      const { id } = problem, { n = 0, open } = this.#seen.get(id) ?? {};
      if (open && bySeverity(problem, open) >= 0) {
        const { hosts } = problem;
        if (JSON.stringify(hosts) !== JSON.stringify(open.hosts)) {
          this.#see({ id, n, open: { ...open, hosts } });
        }
      } else if (isSender && this.#wants(problem)) {
        queueAfter(START_MS, "problem", problem, n + (open ? 2 : 1));
      }
    }
    for (const event of events) {
      const isNew = !this.#seen.has(event.id) && event.since >= this.target.created;
      if (isSender && isNew && this.#wants(event)) queueAfter(0, "event", event, 2);
    }
    const listed = new Set([...problems, ...events].map(({ id }) => id));
    const unlisted = [...this.#seen.values()].filter(({ id }) => !listed.has(id));
    for (const { n, open } of unlisted) if (open && isOver(open)) queueAfter(END_MS, "resolved", open, n + 1);
    for (const { id } of unlisted.filter(({ open }) => !open).slice(0, -ENDED_MAX)) {
      this.#seen.delete(id);
      this.#delivered.delete(id);
    }
    this.#changing = changing;
    if (this.queue.length <= QUEUE_MAX) return;
    const kept = new Set(
      this.queue.toReversed().sort((a, b) => bySeverity(a.problem, b.problem)).slice(0, QUEUE_MAX),
    );
    this.dropped += this.queue.length - QUEUE_MAX;
    this.queue = this.queue.filter((notice) => kept.has(notice));
  }

  /** Records what this or another host has delivered. */
  acknowledge(ledger: Ledger): void {
    for (const entry of ledger) {
      if (entry.n > (this.#seen.get(entry.id)?.n ?? 0)) this.#see(entry);
      if (entry.n <= (this.#delivered.get(entry.id)?.n ?? 0)) continue;
      this.#delivered.set(entry.id, entry);
      this.isDirty = true;
    }
    this.queue = this.queue.filter(({ n, problem }) => n > (this.#delivered.get(problem.id)?.n ?? 0));
    if (this.queue.length === 0) this.dropped = 0;
  }

  #see(entry: Ledger[number]): void {
    this.#seen.delete(entry.id); // keeps the map in order of change, for pruning
    this.#seen.set(entry.id, entry);
    this.isDirty = true;
  }

  #wants(problem: ClusterProblem): boolean {
    const { name, only, except } = this.target;
    if (problem.code === "notification_failing" && problem.subject.name === `notify/${name}`) return false;
    const matches = (pattern: string) => matchesCode(pattern, problem.code);
    return bySeverity(problem, this.target) <= 0 && (only.length === 0 || only.some(matches)) &&
      !except.some(matches);
  }
}

export function entryOf({ type, n, problem }: Notice): Ledger[number] {
  return { id: problem.id, n, open: type === "problem" ? problem : undefined };
}
