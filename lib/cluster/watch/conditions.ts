// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostCondition } from "../../model/api.gen.ts";
import { type Clock, dayOf } from "../../std/clock.ts";
import { HostState } from "../../model/enums.ts";
import { HOST_PARTS, type HostFault, type HostPart, virtxdAway } from "../../model/cluster/host_condition.ts";
import { type HostReport, isSameReport, NO_FAULTS } from "../../wire/host_report.ts";
import type { Inventory } from "../inventory/inventory.ts";
import type { HostMember, Members } from "../members/members.ts";
import { tooOldReason } from "../members/version_gate.ts";
import type { Timers } from "../../std/timers.ts";

/**
 * The number of hosts that have to agree that another one does not answer. A single broken link, or a host
 * that lies, has no effect.
 */
const VOICES = 2;
/** How long a host stays marked when fewer agree, because its watchers may be changing. */
const HOLD_MS = 20_000;

/**
 * The number of rounds in which hosts that accuse each other are judged. What is left is judged with their
 * next reports.
 */
const ROUNDS_MAX = 4;

/** Dependencies of {@link Conditions}. */
export interface ConditionsOptions {
  readonly inventory: Pick<Inventory, "host" | "setConditions">;
  readonly self: string;
  readonly members: Pick<Members, "host" | "hosts">;
  /** Called when this host's own report has changed. */
  readonly onReport: () => void;
  /** Called when the conditions of a host have changed. */
  readonly onChange: (
    uuid: string,
    before: readonly HostCondition[],
    after: readonly HostCondition[],
  ) => void;
  readonly clock: Clock;
  readonly timers: Timers;
}

const NONE: readonly HostCondition[] = [];

/**
 * Determines from the reports of all hosts what each of them lacks. A host's report on itself counts. Its
 * virtxd counts as away if two hosts that have probed it say so, or the only host that can probe it. Nothing
 * is known of a host that Serf does not reach.
 */
export class Conditions implements Disposable {
  readonly #o: ConditionsOptions;
  /** The last report of each host, including this one. */
  readonly #reports = new Map<string, HostReport>();
  /** For each host, those that say that it does not answer. */
  readonly #voices = new Map<string, Set<string>>();
  readonly #shown = new Map<string, readonly HostCondition[]>();
  /** Hosts that stay marked although too few agree: until when, and the timer for that. */
  readonly #held = new Map<string, { readonly until: number; readonly timer: Disposable }>();
  /** Hosts that have to be judged again. */
  readonly #due = new Set<string>();
  #reviewing = false;

  constructor(options: ConditionsOptions) {
    this.#o = options;
    this.#reports.set(options.self, NO_FAULTS);
  }

  /** This host's own report. */
  get report(): HostReport {
    return this.reportOf(this.#o.self) ?? NO_FAULTS;
  }

  /** The last report of a host, or undefined if it sends none or is unknown. */
  reportOf(uuid: string): HostReport | undefined {
    return this.#reports.get(uuid);
  }

  /** What each host lacks. Hosts that lack nothing are left out. */
  get shown(): ReadonlyMap<string, readonly HostCondition[]> {
    return this.#shown;
  }

  /** Whether virtxd on a host does not answer. */
  isAway(uuid: string): boolean {
    return virtxdAway(this.#shown.get(uuid)) !== undefined;
  }

  /** The hosts that say that this one does not answer. */
  get accusers(): readonly string[] {
    return this.#voicesOn(this.#o.self);
  }

  /** Sets what this host lacks. */
  setFaults(faults: readonly HostFault[]): void {
    this.#setOwn({ ...this.report, faults });
  }

  setProblems(digest: number): void {
    this.#setOwn({ ...this.report, problems: digest });
  }

  /** Sets the hosts that do not answer this one. */
  setUnanswered(unanswered: readonly string[]): void {
    this.#setOwn({ ...this.report, unanswered });
  }

  /** Processes the report of a host. Undefined deletes it. */
  take(uuid: string, report: HostReport | undefined): void {
    const before = this.#reports.get(uuid) ?? NO_FAULTS;
    const after = report ?? NO_FAULTS;
    if (report) this.#reports.set(uuid, report);
    else this.#reports.delete(uuid);
    if (isSameReport(before, after)) return;
    const about = new Set([...before.unanswered, ...after.unanswered]);
    for (const other of before.unanswered) this.#voices.get(other)?.delete(uuid);
    for (const other of after.unanswered) {
      const voices = this.#voices.get(other) ?? new Set();
      this.#voices.set(other, voices.add(uuid));
    }
    for (const other of about) if (this.#voices.get(other)?.size === 0) this.#voices.delete(other);
    this.#review([uuid, ...about]);
  }

  /** Deletes a host that is no longer a member. */
  forget(uuid: string): void {
    this.take(uuid, undefined);
    this.#release(uuid);
    this.#show(uuid, NONE);
  }

  /** Judges hosts again after members have changed. That also changes whose reports count. */
  review(changed: Iterable<string>): void {
    this.#review([...changed, ...this.#voices.keys(), ...this.#shown.keys()]);
  }

  [Symbol.dispose](): void {
    for (const { timer } of this.#held.values()) timer[Symbol.dispose]();
    this.#held.clear();
  }

  #setOwn(report: HostReport): void {
    if (isSameReport(this.report, report)) return;
    this.take(this.#o.self, report);
    this.#o.onReport();
  }

  /**
   * Judges hosts. The reports of a host that does not answer are ignored, so one verdict can change others.
   */
  #review(uuids: Iterable<string>): void {
    for (const uuid of uuids) this.#due.add(uuid);
    if (this.#reviewing) return; // a change can lead to a new report and call this again
    this.#reviewing = true;
    try {
      for (let rounds = 0; this.#due.size > 0 && rounds < ROUNDS_MAX; rounds++) {
        const due = [...this.#due];
        this.#due.clear();
        for (const uuid of due) {
          const wasAway = this.isAway(uuid);
          this.#show(uuid, this.#judge(uuid));
          if (this.isAway(uuid) === wasAway) continue;
          for (const other of this.#voices.keys()) this.#due.add(other);
        }
      }
      this.#due.clear();
    } finally {
      this.#reviewing = false;
    }
  }

  #judge(uuid: string): readonly HostCondition[] {
    const { self, members } = this.#o;
    const faults = this.#reports.get(uuid)?.faults ?? [];
    if (uuid === self) return this.#conditions(uuid, faults.map((fault) => [fault, OWN_REASONS[fault]]));
    const member = members.host(uuid);
    if (member?.cstate !== HostState.active) {
      this.#release(uuid);
      return member?.cstate === HostState.failed ? this.#conditions(uuid, [["serf", UNREACHED]]) : NONE;
    }
    if (member.peer.isTooOld) return this.#conditions(uuid, [["virtxd", tooOldReason(member.peer)]]);
    if (member.peer.expired !== undefined) {
      const reason = `its certificate expired on ${
        dayOf(member.peer.expired)
      }, and no CA holder has renewed it yet`;
      return this.#conditions(uuid, [["virtxd", reason]]);
    }
    if (this.#isCondemned(uuid)) return this.#conditions(uuid, [["virtxd", UNANSWERED]]);
    return this.#conditions(uuid, faults.map((fault) => [fault, OWN_REASONS[fault]]));
  }

  #conditions(uuid: string, found: readonly (readonly [HostPart, string])[]): readonly HostCondition[] {
    const before = this.#shown.get(uuid) ?? NONE;
    return HOST_PARTS.flatMap((wanted) =>
      found.flatMap(([part, reason]) => {
        if (part !== wanted) return [];
        const known = before.find((condition) => condition.part === part);
        return known?.reason === reason
          ? [known]
          : [{ part, reason, since: known?.since ?? this.#o.clock() }];
      })
    );
  }

  #isCondemned(uuid: string): boolean {
    const { timers } = this.#o;
    const voices = this.#voicesOn(uuid);
    if (voices.length >= Math.min(VOICES, Math.max(1, this.#watchersOf(uuid)))) {
      this.#release(uuid);
      return true;
    }
    const held = this.#held.get(uuid);
    if (voices.length === 0 || !this.isAway(uuid) || (held && held.until <= timers.now())) {
      this.#release(uuid);
      return false;
    }
    if (held) return true;
    const until = timers.now() + HOLD_MS;
    this.#held.set(uuid, { until, timer: timers.after(HOLD_MS, () => this.#review([uuid])) });
    return true;
  }

  #release(uuid: string): void {
    this.#held.get(uuid)?.timer[Symbol.dispose]();
    this.#held.delete(uuid);
  }

  /** The hosts whose reports against this one count: they are active and answer. */
  #voicesOn(uuid: string): readonly string[] {
    return [...this.#voices.get(uuid) ?? []].filter((voice) => voice !== uuid && this.#hasASay(voice));
  }

  #hasASay(uuid: string): boolean {
    if (uuid === this.#o.self) return true;
    return this.#o.members.host(uuid)?.cstate === HostState.active && !this.isAway(uuid);
  }

  /** The number of hosts that could watch it, up to the required number. */
  #watchersOf(uuid: string): number {
    let count = 0;
    for (const member of this.#o.members.hosts()) {
      if (member.peer.uuid !== uuid && this.watches(member)) count++;
      if (count >= VOICES) break;
    }
    return count;
  }

  /** Whether a host watches others. Those of the prototype do not. */
  watches({ peer: { uuid, prototype } }: HostMember): boolean {
    return uuid === this.#o.self || (!prototype && this.#hasASay(uuid));
  }

  #show(uuid: string, after: readonly HostCondition[]): void {
    const before = this.#shown.get(uuid) ?? NONE;
    if (before.length === after.length && before.every((condition, at) => condition === after[at])) return;
    if (after.length > 0) this.#shown.set(uuid, after);
    else this.#shown.delete(uuid);
    this.#o.inventory.setConditions(uuid, after);
    this.#o.onChange(uuid, before, after);
  }
}

const UNANSWERED = "virtxd on it does not answer";
const UNREACHED = "Serf does not reach it: the host, its network or its Serf agent is down";

const OWN_REASONS: Readonly<Record<HostFault, string>> = {
  serf: "Serf's agent on it is unreachable",
  libvirt: "libvirt on it is unreachable or hangs",
  storage: "it cannot use the shared storage; run virtxd doctor there",
};
