// SPDX-License-Identifier: GPL-2.0-or-later
import { isDefect } from "../diagnostics/defect.ts";
import type { HostCondition } from "../model/api.gen.ts";
import { errorMessage, VirtxError } from "../model/error.ts";
import { bySeverity, PROBLEM_CODES, type ProblemCode, problemTitle } from "../model/problem_codes.ts";
import { joined, messageAt, withFields } from "../model/message.ts";
import { inBackground } from "../std/background.ts";
import { byName } from "../std/by_name.ts";
import type { Clock } from "../std/clock.ts";
import { forEachConcurrently } from "../std/concurrently.ts";
import { settlesWithin } from "../std/timeout.ts";
import type { Timers } from "../std/timers.ts";
import type { ClusterProblem, HostProblems, ProblemCause, Reported } from "../wire/problem_list.ts";
import { naming, remedyForUnreachable } from "../model/remedies/problem_remedies.ts";

const CONCURRENCY = 16;
/** The least time between two requests to a host, and between polls of one that announces no digest. */
const RETRY_MS = 1_000, POLL_MS = 15_000;
/** How long a restarted virtxd may take to find its faults again. */
const SETTLE_MS = 150_000;
const REASONS_MAX = 3;
const CAUSES_MAX = 500;
/** How long virtxd may take to restart, and how long it may wait for its services after a boot. */
const RESTART_MS = 30_000;
const BOOT_MS = 45_000;
/** What a host lacks for a moment while it boots or shuts down. */
const BOOT_CODES: ReadonlySet<string> = new Set<ProblemCode>([
  "access_list_stale",
  "ca_key_stale",
  "ca_unavailable",
  "gossip_failing",
  "host_port_blocked",
  "host_unreachable",
  "leases_unavailable",
  "libvirt_unavailable",
  "network_failed",
  "pool_unavailable",
  "secrets_unavailable",
  "serf_unavailable",
  "storage_unavailable",
]);

/** What gossip says about a host. */
export interface HostView {
  readonly uuid: string;
  readonly name: string;
  readonly digest: number | undefined;
  readonly conditions: readonly HostCondition[];
  /** Set if it cannot be asked. */
  readonly down?: Pick<Reported, "reason" | "since" | "severity"> | undefined;
  /** Whether only its virtxd is down, as during an upgrade. */
  readonly isMachineUp?: boolean;
  readonly isInMaintenance?: boolean;
}

interface ProblemListOptions {
  readonly self: string;
  /** Includes this host. */
  readonly hosts: () => readonly HostView[];
  readonly local: () => HostProblems;
  readonly ask: (host: string) => Promise<HostProblems>;
  readonly vmName: (uuid: string) => string | undefined;
  /** Marks the problems that are muted. */
  readonly withMutes?: (problems: readonly ClusterProblem[]) => readonly ClusterProblem[];
  readonly clock: Clock;
  readonly timers: Pick<Timers, "now">;
}

/** The cluster's problems at one moment. */
export interface Snapshot {
  /** The worst first, then the oldest. */
  readonly problems: readonly ClusterProblem[];
  readonly events: readonly ClusterProblem[];
  /**
   * Whether a problem, or one cause of it, has ended now that it is no longer listed. Its hosts may merely be
   * down or restarting.
   */
  readonly isOver: (problem: ClusterProblem, cause?: ProblemCause) => boolean;
  /** Whether a boot or a restart explains a problem so far. */
  readonly isExpected: (problem: ClusterProblem) => boolean;
}

interface Copy {
  askedAt: number;
  answer?: HostProblems & { readonly at: number };
  failure?: Reported | undefined;
  asking?: Promise<void> | undefined;
}

/** Merges the problems of all hosts. It fetches those of a host on demand, and only if its digest changed. */
export class ProblemList {
  readonly #o: ProblemListOptions;
  readonly #copies = new Map<string, Copy>();

  constructor(options: ProblemListOptions) {
    this.#o = options;
  }

  /**
   * Fetches what has changed. Hosts that take longer than `waitMs` appear in a later snapshot.
   * @param withReasons also renews the oldest copies, since digests do not cover the wording
   */
  async update(waitMs: number, { withReasons = false } = {}): Promise<void> {
    const { self, hosts, timers } = this.#o;
    const others = new Map(hosts().filter(({ uuid }) => uuid !== self).map((host) => [host.uuid, host]));
    for (const uuid of this.#copies.keys()) if (!others.has(uuid)) this.#copies.delete(uuid);
    const due: [HostView, Copy][] = [], optional: typeof due = [];
    for (const host of others.values()) {
      if (host.down) {
        // It stays a problem until it has answered again.
        this.#copies.set(host.uuid, {
          askedAt: -Infinity,
          failure: faultOf("host_unreachable", host, host.down),
        });
        continue;
      }
      if (host.digest === 0 && !this.#copies.has(host.uuid)) continue;
      const copy = this.#copies.get(host.uuid) ?? { askedAt: -Infinity };
      this.#copies.set(host.uuid, copy);
      const ageMs = timers.now() - copy.askedAt;
      if (ageMs < RETRY_MS) continue;
      if (!isCurrent(host, copy)) due.push([host, copy]);
      else if (withReasons && copy.answer?.faults.length || host.digest === undefined && ageMs >= POLL_MS) {
        optional.push([host, copy]);
      }
    }
    due.push(...optional.sort(([, a], [, b]) => a.askedAt - b.askedAt).slice(0, CONCURRENCY));
    if (due.length === 0) return;
    const began = timers.now();
    const fetching = forEachConcurrently(CONCURRENCY, due, async ([host, copy]) => {
      if (copy.askedAt >= began) return; // a concurrent update was faster
      await (copy.asking ??= this.#fetch(host, copy).finally(() => copy.asking = undefined));
    });
    inBackground(fetching);
    await settlesWithin(waitMs, fetching);
  }

  /** Answers from memory. */
  snapshot(): Snapshot {
    const { self, clock, timers, vmName, withMutes } = this.#o;
    const now = timers.now(), own = { ...this.#o.local(), at: now };
    const hosts = new Map(this.#o.hosts().map((host) => [host.uuid, host]));
    const faults: Sighting[] = [], events: Sighting[] = [];
    const unexpected = new Set<string>();
    for (const host of hosts.values()) {
      const copy = host.uuid === self ? { answer: own } : this.#copies.get(host.uuid);
      const { uptime, at } = copy?.answer ?? own;
      const isBooting = uptime + now - at < BOOT_MS;
      for (const fault of faultsOf(host, copy)) {
        const id = `${fault.code}:${fault.subject}`;
        const comesWithBoot = BOOT_CODES.has(fault.code);
        const isRestarting = fault.code === "host_unreachable" && (!host.down || host.isMachineUp) &&
          Math.abs(clock() - fault.since) < RESTART_MS;
        if (!(fault.expected || isRestarting || comesWithBoot && isBooting)) unexpected.add(id);
        const isPlanned = host.isInMaintenance && comesWithBoot && fault.subject === `host:${host.uuid}`;
        const severity = isPlanned && fault.severity === "critical" ? "warning" : fault.severity;
        faults.push({ ...fault, severity, id, host });
      }
      for (const it of copy?.answer?.events ?? []) events.push({ ...it, host });
    }
    const named = (subject: string): ClusterProblem["subject"] => {
      const [kind = "", key = ""] = subject.split(/:(.*)/s);
      if (kind !== "host" && kind !== "vm") return { kind, name: key };
      return { kind, name: (kind === "vm" ? vmName(key) : hosts.get(key)?.name) ?? key, uuid: key };
    };
    const problems = merged(faults, named);
    return {
      problems: withMutes?.(problems) ?? problems,
      events: merged(events, named),
      isExpected: ({ id }) => !unexpected.has(id),
      isOver: (problem, cause) =>
        (cause?.hosts ?? problem.hosts.map(({ uuid }) => uuid)).every((uuid) => {
          const host = hosts.get(uuid), copy = this.#copies.get(uuid);
          if (host === undefined || problem.code === "host_unreachable") return true;
          if (host.down || copy && !isCurrent(host, copy)) return false;
          const { started, uptime, at } = copy?.answer ?? own;
          return started <= (cause ?? problem).since || uptime + now - at >= SETTLE_MS;
        }),
    };
  }

  async #fetch(host: HostView, copy: Copy): Promise<void> {
    const { ask, clock, timers } = this.#o;
    try {
      copy.answer = { ...await ask(host.uuid), at: timers.now() };
      copy.failure = undefined;
    } catch (error) {
      if (!(error instanceof VirtxError) && isDefect(error)) throw error;
      const since = copy.failure?.since ?? clock();
      if (error instanceof VirtxError && ["not_found", "unimplemented"].includes(error.kind)) {
        delete copy.answer;
        copy.failure = faultOf("host_outdated", host, {
          since,
          reason: "openSUSE/virtx cannot report problems",
        });
      } else if (host.digest === undefined || !isCurrent(host, copy)) {
        const reason = `it does not report its problems: ${errorMessage(error)}`;
        if (copy.failure?.code === "host_unreachable") copy.failure = { ...copy.failure, reason };
        else copy.failure = faultOf("host_unreachable", host, { since: clock(), reason });
      }
    } finally {
      copy.askedAt = timers.now();
    }
  }
}

type Sighting = Reported & { readonly id: string; readonly host: HostView };

function isCurrent({ digest }: HostView, { answer, failure }: Copy): boolean {
  if (failure) return failure.code === "host_outdated" && digest === undefined;
  return answer !== undefined && (digest === undefined || digest === answer.digest);
}

function faultOf(
  code: ProblemCode,
  host: HostView,
  details: Pick<Reported, "reason" | "since"> & Partial<Reported>,
): Reported {
  const { uuid } = host;
  const [severity, title, usual] = PROBLEM_CODES[code];
  const remedy = code === "host_unreachable" && remedyForUnreachable(host) || usual;
  return { code, title, severity, ...withFields("remedy", remedy), subject: `host:${uuid}`, ...details };
}

/** What a host reports, and what only gossip says about it. */
function faultsOf(host: HostView, { answer, failure }: Omit<Copy, "askedAt"> = {}): readonly Reported[] {
  if (host.down) return [faultOf("host_unreachable", host, host.down)];
  const faults = [...answer?.faults ?? [], ...failure ? [failure] : []];
  for (const { part, reason, since } of host.conditions) {
    if (part === "virtxd" || faults.some(({ code }) => code === `${part}_unavailable`)) continue;
    const details = part === "storage" ? { subject: "pool:/vms", reason: "/vms cannot be used" } : { reason };
    faults.push(faultOf(`${part}_unavailable`, host, { since, ...details }));
  }
  return faults;
}

function merged(all: Sighting[], named: (subject: string) => ClusterProblem["subject"]): ClusterProblem[] {
  all.sort((a, b) => bySeverity(a, b) || a.since - b.since || byOrigin(a, b));
  return Array.from(Map.groupBy(all, ({ id }) => id).values(), (group) => {
    const worst = group[0] as Sighting;
    const { id, code, severity, subject, host } = worst;
    const about = named(subject);
    // Other hosts mostly say the same with other numbers.
    const reasons = new Map(
      group.filter((it) => it.host === host).map((it) => [it.reason, messageAt(it, "reason")]),
    );
    const objects = [...new Set(group.flatMap((it) => it.objects ?? []))].sort();
    const causes = causesOf(group);
    return {
      id,
      code,
      title: worst.title ?? problemTitle(code),
      severity,
      subject: about,
      ...objects.length > 0 && { objects },
      since: group.reduce((least, { since }) => Math.min(least, since), Infinity),
      ...withFields("reason", joined([...reasons.values()].slice(0, REASONS_MAX), "; ")),
      ...withFields("remedy", naming(about, messageAt(worst, "remedy"))),
      hosts: Array.from(new Set(group.map((it) => it.host)), ({ uuid, name }) => ({ uuid, name })).sort(
        byName,
      ),
      ...causes.length > 0 && { causes },
    };
  });
}

/** Any order that all hosts agree on. */
function byOrigin(a: Sighting, b: Sighting): number {
  return (a.host === b.host ? a.id < b.id : a.host.uuid < b.host.uuid) ? -1 : 1;
}

/** @param sightings of one problem, the worst first */
function causesOf(sightings: readonly Sighting[]): ProblemCause[] {
  const causes = new Map<string, ProblemCause & { hosts: string[]; since: number }>();
  for (const sighting of sightings) {
    const { severity, host: { uuid } } = sighting;
    for (const cause of sighting.causes ?? []) {
      const { id, since } = cause;
      const known = causes.get(id);
      if (known) {
        known.since = Math.min(known.since, since);
        if (!known.hosts.includes(uuid)) known.hosts.push(uuid);
      } else if (causes.size < CAUSES_MAX) {
        const { reason = "", reason_fields } = cause.reason === undefined ? sighting : cause;
        causes.set(id, { id, severity, since, reason, ...reason_fields && { reason_fields }, hosts: [uuid] });
      }
    }
  }
  return [...causes.values()];
}
