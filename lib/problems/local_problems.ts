// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import type { Health, HealthEntry } from "../diagnostics/health.ts";
import type { ErrorKind } from "../model/error.ts";
import { bySeverity, EVENT_CODES, PROBLEM_CODES } from "../model/problem_codes.ts";
import { Message, messageAt, type WithFields, withFields } from "../model/message.ts";
import type { Clock } from "../std/clock.ts";
import type { Timers } from "../std/timers.ts";
import type { TrackedOperation } from "../vm/operations/operation_record.ts";
import type { HostProblems, Reported } from "../wire/problem_list.ts";
import { remedyInCluster } from "../model/remedies/problem_remedies.ts";

const EVENTS_MAX = 500;
/** These keep a report within the size that other hosts accept. No single code can crowd out the others. */
const FAULTS_MAX = 4_000;
const FAULTS_PER_CODE_MAX = 2_000;
const CAUSES_MAX = 500;
const REASON_MAX = 1_000;
/** How long an event is offered to the hosts that send notifications. */
const EVENT_MS = 3_600_000;
/** Refused requests, which concern only their sender. */
const REFUSALS: readonly ErrorKind[] = ["invalid", "not_found", "denied", "duplicate", "conflict"];

interface LocalProblemsOptions {
  readonly self: string;
  readonly health: Health;
  /** By default there are some. */
  readonly hasOtherHosts?: () => boolean;
  readonly clock: Clock;
  readonly timers: Pick<Timers, "now">;
}

/** This host's share of the problem list: its faults and its recent events. */
export class LocalProblems {
  readonly #o: LocalProblemsOptions;
  readonly #started: number;
  readonly #startedAt: number;
  #events: HostProblems["events"] = [];

  constructor(options: LocalProblemsOptions) {
    this.#o = options;
    this.#started = options.clock();
    this.#startedAt = options.timers.now();
  }

  /** Records an operation if it is worth a notification. */
  note(operation: TrackedOperation): void {
    const code = eventCodeOf(operation);
    if (code === undefined) return;
    const { id, vm, ended: since, error, result } = operation;
    const [severity, title, remedy] = EVENT_CODES[code];
    const restarted = ["high availability restarted the VM", Object(result).why].filter(Boolean).join(": ");
    const reason = error ? messageAt(error, "message") : new Message(restarted);
    const event = { id, code, title, severity, subject: `vm:${vm}`, since, ...textsOf(reason, remedy) };
    this.#events = [...this.#events, event].slice(-EVENTS_MAX);
  }

  read(): HostProblems {
    const { self, health, clock, timers } = this.#o;
    const hasOthers = this.#o.hasOtherHosts?.() ?? true;
    const own = health.entries.filter(({ condition }) => !condition.elsewhere)
      .sort((a, b) => bySeverity(a.condition, b.condition));
    const faults = [...Map.groupBy(own, ({ condition }) => condition.code).values()]
      .flatMap((entries) => entries.slice(0, FAULTS_PER_CODE_MAX))
      .map((entry) => faultOf(entry, self, clock(), hasOthers))
      .sort(bySeverity).slice(0, FAULTS_MAX);
    const events = this.#events = this.#events.filter(({ since }) => clock() - since < EVENT_MS);
    // Without the reasons: a countdown must not cause gossip.
    const keys = [
      ...faults.map((
        it,
      ) => [
        it.code,
        it.subject,
        it.severity,
        ...it.objects ?? [],
        ...(it.causes ?? []).map(({ id }) => id),
        it.expected,
      ]),
      ...events.map(({ id }) => id),
    ];
    const digest = keys.length &&
      (createHash("sha256").update(`${this.#started} ${keys.sort()}`).digest().readInt32BE() || 1);
    return { digest, started: this.#started, uptime: timers.now() - this.#startedAt, faults, events };
  }
}

function faultOf(
  { condition, causes, expectedMs }: HealthEntry,
  self: string,
  now: number,
  hasOthers: boolean,
): Reported {
  const { code, severity, subject = `host:${self}`, objects, since } = condition;
  const [, title, usual] = PROBLEM_CODES[code];
  const remedy = condition.remedy === usual.text ? usual : messageAt(condition, "remedy");
  const isExpected = Math.abs(now - since) < expectedMs;
  return {
    code,
    title,
    severity: isExpected && severity === "critical" ? "warning" : severity,
    subject,
    ...objects && { objects },
    since: Math.round(since),
    ...textsOf(messageAt(condition, "reason"), remedyInCluster(code, remedy, hasOthers)),
    causes: Array.from(causes.entries().take(CAUSES_MAX), ([id, { since, reason }]) => ({
      id,
      since: Math.round(since),
      ...reason !== undefined && withFields("reason", Message.from(reason).truncated(REASON_MAX)),
    })),
    ...isExpected && { expected: true },
  };
}

function textsOf(reason: Message, remedy: Message): WithFields<"reason"> & WithFields<"remedy"> {
  return { ...withFields("reason", reason.truncated(REASON_MAX)), ...withFields("remedy", remedy) };
}

function eventCodeOf({ op, by, state, error }: TrackedOperation): keyof typeof EVENT_CODES | undefined {
  const isRestart = op === "VmRestart" && by === "high availability";
  if (isRestart && state === "completed") return "ha_restart";
  if (state !== "failed" || error === undefined) return undefined;
  if (isRestart) return "ha_restart_failed";
  // A failed scheduled backup is a problem until a retry succeeds.
  return op === "VmBackup" && by !== "schedule" && !REFUSALS.includes(error.kind)
    ? "backup_failed"
    : undefined;
}
