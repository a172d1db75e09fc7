// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import { PROBLEM_CODES, type ProblemCode, type Severity, type Subject } from "../model/problem_codes.ts";
import { type MessageLike, type WithFields, withFields } from "../model/message.ts";
import { type Clock, systemClock } from "../std/clock.ts";

/** A lasting fault of this daemon or of something that it depends on. */
export interface Fault {
  readonly code: ProblemCode;
  /** Defaults to this host. Faults with the same code and subject are one problem, whoever reports them. */
  readonly subject?: Subject;
  /** Cluster objects that do not work because of it, beside its subject: `backup-jobs/daily`. */
  readonly objects?: readonly string[] | undefined;
  /** These override the defaults of the code. */
  readonly severity?: Severity;
  readonly remedy?: MessageLike;
  /** In words, with the names of what is affected: `storage /vms has not answered for 12 s`. */
  readonly reason: MessageLike;
  /** Whether a whole kind of work is impossible because of it, so that /readyz fails. */
  readonly blocking?: boolean;
  /** Whether it is a fault of another host. The list of hosts shows these as well. */
  readonly elsewhere?: boolean;
  /** UTC milliseconds. Defaults to the time of the first report. */
  readonly since?: number;
  /** Replaces the key of the report as its cause, where several reports are news only once. */
  readonly cause?: string;
  /** For a report that sums up several objects: each of them is notified by itself, and so is its end. */
  readonly causes?: readonly FaultCause[] | undefined;
  /** For how long it is part of normal work, such as a boot. Until then it is an unnotified warning. */
  readonly expectedMs?: number;
}

/** One of the objects that a fault sums up. */
export interface FaultCause {
  /** The same after a restart and on every host, such as a VM's UUID. */
  readonly key: string;
  readonly reason: MessageLike;
}

/** A condition with what the problem list needs beyond it. */
export interface HealthEntry {
  readonly condition: Condition;
  /** By ID. One without a reason is the condition as a whole. */
  readonly causes: ReadonlyMap<string, { readonly since: number; readonly reason?: MessageLike }>;
  readonly expectedMs: number;
}

/** A fault as plain data, with its defaults filled in. The fields of a default remedy stay in its table. */
export type Condition =
  & Omit<Fault, "reason" | "remedy" | "cause" | "causes" | "expectedMs">
  & Required<Pick<Fault, "severity" | "blocking" | "since">>
  & WithFields<"reason">
  & WithFields<"remedy">;

/**
 * The current faults, by cause. The code that notices a lasting fault reports it here and clears it when it
 * is over. They appear in /readyz and in the cluster's problem list.
 */
export class Health {
  readonly #entries = new Map<string, HealthEntry>();
  readonly #clock: Clock;

  constructor(clock: Clock = systemClock) {
    this.#clock = clock;
  }

  /**
   * Reports a fault, or updates the reason of a known one.
   * @param cause identifies the fault for {@link clear}: `defects`, `storage`, `domain 7d0e…`. Each is
   *   notified by itself, so it must be the same after a restart
   * @returns whether the fault is new, and thus worth a line in the log
   */
  report(cause: string, { cause: shared = cause, causes = [], expectedMs = 0, ...fault }: Fault): boolean {
    const known = this.#entries.get(cause);
    const same = known?.condition.code === fault.code ? known : undefined;
    const [severity, , remedy] = PROBLEM_CODES[fault.code];
    const now = this.#clock();
    const condition = {
      severity,
      blocking: false,
      since: same?.condition.since ?? now,
      ...fault,
      ...withFields("reason", fault.reason),
      ...withFields("remedy", fault.remedy ?? remedy.text),
    };
    const parts = new Map(causes.map(({ key, reason }) => {
      const id = causeId(`${shared} ${key}`, fault.subject);
      return [id, { since: same?.causes.get(id)?.since ?? fault.since ?? now, reason }];
    }));
    this.#entries.set(cause, {
      condition,
      causes: parts.size > 0
        ? parts
        : new Map([[causeId(shared, fault.subject), { since: condition.since }]]),
      expectedMs,
    });
    return known === undefined;
  }

  /** Removes a fault that is over. Returns whether it was known. */
  clear(cause: string): boolean {
    return this.#entries.delete(cause);
  }

  /** All faults, the oldest first. */
  get conditions(): readonly Condition[] {
    return Array.from(this.#entries.values(), ({ condition }) => condition);
  }

  /** The same with their causes. */
  get entries(): readonly HealthEntry[] {
    return [...this.#entries.values()];
  }
}

/** It leaves the subject out, so that VMs with the same cause share its ID. The hash hides other names. */
function causeId(key: string, subject: Subject | undefined): string {
  const name = subject?.slice(subject.indexOf(":") + 1);
  const rest = name ? key.replaceAll(name, "") : key;
  return createHash("sha256").update(rest).digest("hex").slice(0, 12);
}
