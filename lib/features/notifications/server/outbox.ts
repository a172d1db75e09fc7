// SPDX-License-Identifier: GPL-2.0-or-later
import { bySeverity } from "../../../model/problem_codes.ts";
import { isForPeople, type Ledger, LedgerSchema, type NotifyTarget } from "../schema/targets.ts";
import {
  type ClusterProblem,
  ClusterProblemSchema,
  type ProblemCause,
  ProblemCauseSchema,
} from "../../../wire/problem_list.ts";
import * as z from "../../../wire/zod.ts";
import type { Snapshot } from "../../../problems/problem_list.ts";
import { isWanted } from "./filter.ts";

const QUEUE_MAX = 1_000, ENDED_MAX = 2_000;
/** A mail sums its notices up, so it can have the start and the end of a problem of every VM. */
const GROUPED_QUEUE_MAX = 25_000;
/** With the number of a week, it is the ledger's ID for that week's summary. */
export const SUMMARY_PREFIX = "summary ";
/** How long a problem must be present to start, and absent to end. */
const START_MS = 3_000, END_MS = 10_000;

const NoticeSchema = z.object({
  type: z.enum(["problem", "resolved", "event"]),
  /** Counts the notifications of a problem. Odd while it is open. */
  n: z.int(),
  time: z.number(),
  /** Its causes are those that have been notified, and have not ended. */
  problem: ClusterProblemSchema,
  /** For a problem that stays open: the IDs of its new causes, and the causes that are over. */
  started: z.array(z.string()).optional(),
  ended: z.array(ProblemCauseSchema).optional(),
  reminder: z.boolean().optional(),
});
export type Notice = z.DataOf<typeof NoticeSchema>;

export const StoredOutbox = z.object({
  seen: LedgerSchema,
  delivered: LedgerSchema,
  queue: z.array(NoticeSchema),
  dropped: z.int(),
});

interface Moment {
  /** Monotonic. */
  readonly now: number;
  readonly time: number;
  readonly isSender: boolean;
}

/** Whether a transition has lasted for its delay. Asking for it keeps it alive until the next step. */
type HasLasted = (key: string, ms: number) => boolean;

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

  /** The number of the latest delivery with this ID, or 0. */
  deliveredOf(id: string): number {
    return this.#delivered.get(id)?.n ?? 0;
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
  observe(snapshot: Snapshot, moment: Moment): void {
    const { problems, events, isOver } = snapshot;
    const changing = new Map<string, number>();
    const hasLasted: HasLasted = (key, ms) => {
      const since = this.#changing.get(key) ?? moment.now;
      if (moment.now - since >= ms) return true;
      changing.set(key, since);
      return false;
    };
    for (const problem of problems) this.#follow(problem, snapshot, moment, hasLasted);
    for (const event of events) {
      const isNew = !this.#seen.has(event.id) && event.since >= this.target.created;
      if (moment.isSender && isNew && this.#wants(event)) {
        this.#add({ type: "event", n: 2, problem: event }, moment);
      }
    }
    if (moment.isSender) this.#remind(problems, moment);
    const listed = new Set([...problems, ...events].map(({ id }) => id));
    const unlisted = [...this.#seen.values()].filter(({ id }) =>
      !listed.has(id) && !id.startsWith(SUMMARY_PREFIX)
    );
    for (const { id, n, open } of unlisted) {
      if (open && isOver(open) && hasLasted(`end ${id}`, END_MS)) {
        this.#add({ type: "resolved", n: n + 1, problem: open }, moment);
      }
    }
    for (const { id } of unlisted.filter(({ open }) => !open).slice(0, -ENDED_MAX)) {
      this.#seen.delete(id);
      this.#delivered.delete(id);
    }
    this.#changing = changing;
    this.#trim();
  }

  /** Records what this or another host has delivered. */
  acknowledge(ledger: Ledger): void {
    const withHistory = new Set(
      this.queue.filter(({ type, reminder }) => type !== "problem" || reminder).map(({ problem }) =>
        problem.id
      ),
    );
    for (const entry of ledger) {
      const { id, n, open } = entry;
      const seen = this.#seen.get(id);
      if (n > (seen?.n ?? 0)) this.#see(entry);
      if (n <= this.deliveredOf(id)) continue;
      this.#delivered.set(id, entry);
      this.isDirty = true;
      if (!open?.causes || !seen?.open || n > seen.n) continue;
      // Two senders may see causes begin in different steps. What has been delivered counts.
      const isSame = stateOf(open) === stateOf(seen.open);
      if (n === seen.n ? !isSame : isSame && !withHistory.has(id)) this.#see(entry);
    }
    this.queue = this.queue.filter(({ n, problem: { id } }) =>
      n > this.deliveredOf(id) && n <= (this.#seen.get(id)?.n ?? n)
    );
    if (this.queue.length === 0) this.dropped = 0;
  }

  /** Queues the start of a listed problem, that it has got worse, and the causes that have begun or ended. */
  #follow(
    problem: ClusterProblem,
    { isOver, isExpected }: Snapshot,
    moment: Moment,
    hasLasted: HasLasted,
  ): void {
    const { id, code, hosts } = problem;
    const { n = 0, time = moment.time, open } = this.#seen.get(id) ?? {};
    const mayStart = moment.isSender && !problem.muted && !isExpected(problem) && this.#wants(problem);
    const wanted = problem.causes?.filter(({ severity }) => isWanted(this.target, code, severity));
    if (open === undefined) {
      if (mayStart && hasLasted(`start ${id}`, START_MS)) {
        this.#add({ type: "problem", n: n + 1, problem: { ...problem, causes: wanted } }, moment);
      }
      return;
    }
    // A problem that was notified without causes covers the present ones.
    const known = new Map(
      (open.causes?.length ? open.causes : wanted ?? []).map((cause) => [cause.id, cause]),
    );
    const present = new Map((problem.causes ?? open.causes ?? []).map((cause) => [cause.id, cause]));
    const started = (mayStart ? wanted ?? [] : []).filter((cause) => {
      const before = known.get(cause.id);
      return (!before || bySeverity(cause, before) < 0) && hasLasted(`start ${id} ${cause.id}`, START_MS);
    });
    const ended = [...known.values()].filter((cause) =>
      !present.has(cause.id) && isOver(open, cause) && hasLasted(`end ${id} ${cause.id}`, END_MS)
    );
    const isWorse = mayStart && bySeverity(problem, open) < 0 && hasLasted(`start ${id}`, START_MS);
    for (const [key, { severity }] of known) {
      const cause = present.get(key);
      if (cause) known.set(key, { ...cause, severity });
    }
    for (const cause of started) known.set(cause.id, cause);
    // The last cause stays until another takes over, or the problem itself is over.
    const over = ended.length < known.size ? ended : [];
    for (const cause of over) known.delete(cause.id);
    const causes = known.size > 0 ? [...known.values()].sort(bySeverity) : undefined;
    if (isWorse || started.length + over.length > 0) {
      const changes = isWorse && started.length === 0 ? {} : { started: started.map(({ id }) => id) };
      // The end of one cause must not pass for the news that the problem has got worse.
      const severity = isWorse || bySeverity(problem, open) > 0 ? problem.severity : open.severity;
      const notice = { ...changes, ended: over, problem: { ...problem, severity, causes } };
      this.#add({ type: "problem", n: n + 2, ...notice }, moment);
    } else if (placesOf({ hosts, causes }) !== placesOf(open) || this.#seen.get(id)?.time === undefined) {
      this.#see({ id, n, time, open: { ...open, hosts, causes } });
    }
  }

  /** Repeats the open critical problems. Those that are halfway due join in, so a day has one mail. */
  #remind(problems: readonly ClusterProblem[], moment: Moment): void {
    const intervalMs = 1_000 * (this.target.remind ?? 0);
    if (intervalMs === 0) return;
    const candidates = problems.flatMap((problem) => {
      if (problem.severity !== "critical" || problem.muted || !this.#wants(problem)) return [];
      const { n = 0, time = moment.time, open } = this.#seen.get(problem.id) ?? {};
      const ageMs = Math.abs(moment.time - time);
      const isDelivered = open?.severity === "critical" && n === this.deliveredOf(problem.id);
      return isDelivered && ageMs >= intervalMs / 2
        ? { n, ageMs, problem: { ...problem, causes: open.causes } }
        : [];
    });
    if (!candidates.some(({ ageMs }) => ageMs >= intervalMs)) return;
    for (const { n, problem } of candidates) {
      this.#add({ type: "problem", n: n + 2, problem, reminder: true }, moment);
    }
  }

  #add(change: Omit<Notice, "time">, { now, time }: Moment): void {
    const notice = { ...change, time, at: now };
    this.queue.push(notice);
    this.#see(entryOf(notice));
  }

  /** Drops the oldest of the least severe notices if there are too many. */
  #trim(): void {
    const max = isForPeople(this.target) ? GROUPED_QUEUE_MAX : QUEUE_MAX;
    if (this.queue.length <= max) return;
    const kept = new Set(
      this.queue.toReversed().sort((a, b) => bySeverity(a.problem, b.problem)).slice(0, max),
    );
    this.dropped += this.queue.length - max;
    this.queue = this.queue.filter((notice) => kept.has(notice));
  }

  #see(entry: Ledger[number]): void {
    this.#seen.delete(entry.id); // keeps the map in order of change, for pruning
    this.#seen.set(entry.id, entry);
    this.isDirty = true;
  }

  #wants({ code, severity, subject }: ClusterProblem): boolean {
    const isAboutItself = code === "notification_failing" && subject.name === `notify/${this.target.name}`;
    return !isAboutItself && isWanted(this.target, code, severity);
  }
}

export function entryOf({ type, n, time, problem }: Notice): Ledger[number] {
  return { id: problem.id, n, time, open: type === "problem" ? problem : undefined };
}

/** What a receiver knows of an open problem. */
function stateOf({ severity, causes = [] }: ClusterProblem): string {
  return [severity, ...causes.map(({ id, severity }) => id + severity).sort()].join();
}

/** The hosts that have to confirm the end of a problem, and of each of its causes. */
function placesOf(
  { hosts, causes = [] }: Pick<ClusterProblem, "hosts"> & {
    readonly causes?: readonly ProblemCause[] | undefined;
  },
): string {
  return [...hosts.map(({ uuid }) => uuid), ...causes.map(({ id, hosts }) => `${id} ${hosts}`).sort()].join();
}
