// SPDX-License-Identifier: GPL-2.0-or-later
import { isStreaming } from "../domain_xml/copies/streams.ts";
import type { Inventory } from "../cluster/inventory/inventory.ts";
import type { DomainSummary } from "../domain_xml/mod.ts";
import type { DomainStats } from "../libvirt/bindings/stats.ts";
import { Runstate } from "../model/enums.ts";
import { INT32_MAX } from "../model/limits.ts";
import type { VmInfo } from "../model/vm.ts";
import { type Definition, readDefinition } from "./definition.ts";
import type { LedgerVm } from "./memory_ledger.ts";
import {
  countersOf,
  diskFigures,
  type DiskSizes,
  NO_FIGURES,
  type VmCounters,
  type VmFigures,
  vmFigures,
} from "./vm_figures.ts";

/** A domain of this host's libvirt in its last known state. Frozen: a change makes a new object. */
export interface LocalDomain {
  readonly uuid: string;
  /** What is known of it, even if its definition is not. */
  readonly summary: DomainSummary;
  /**
   * The inactive definition as libvirt returns it, or undefined if libvirt has not returned it yet, see
   * {@link Definition}.
   */
  readonly xml: string | undefined;
  /** Why the definition cannot be parsed, or not completely. */
  readonly flaw: string | undefined;
  readonly runstate: Runstate;
  /** Whether it is arriving from another host, which still has it and its recorded definition. */
  readonly arriving: boolean;
  readonly stats: VmFigures;
  /** When its definition or run state last changed, UTC milliseconds. */
  readonly ts: number;
}

/** A domain with a known definition. */
export interface DefinedDomain extends LocalDomain {
  readonly xml: string;
}

/** The answer of libvirt about one domain. */
export interface DomainReading {
  readonly uuid: string;
  readonly definition: Definition;
  readonly runstate: Runstate;
  readonly arriving: boolean;
}

/** A time on the monotonic clock, in milliseconds (performance.now). */
export type Moment = number;

/**
 * Events and answers come over different connections, so an event may arrive this long after a newer answer.
 * If an event arrives that soon after libvirt was asked and contradicts the answer, it is unknown which of
 * them is newer.
 */
const LATE_MS = 2_000;

interface Entry {
  readonly domain: LocalDomain;
  readonly definition: Definition;
  /** From the last sample, or undefined if this run of the VM has not been sampled. */
  readonly counters: VmCounters | undefined;
  /** See {@link LocalDomains.guestDisks}. From this run of the VM, too. */
  readonly disks?: readonly string[] | undefined;
  /** When its run state was last learned. */
  readonly heard: Moment;
  /** When libvirt was last asked for its run state with a result that was accepted. */
  readonly asked: Moment;
}

const ACTIVE: ReadonlySet<Runstate> = new Set([
  Runstate.startup,
  Runstate.running,
  Runstate.paused,
  Runstate.migrating,
  Runstate.terminating,
  Runstate.pmsuspended,
]);

/** Whether the domain has a guest, running or not. */
export function isActive({ runstate }: Pick<LocalDomain, "runstate">): boolean {
  return ACTIVE.has(runstate);
}

/**
 * The domains of this host, and their copy in the inventory.
 *
 * An answer of libvirt may be older than an event that overtook it. So callers note the time before they ask,
 * and a run state that was learned after that time is kept. (Nothing is lost: if the answer were newer,
 * another event would follow.) An event may be older than an answer, too. One that arrived before libvirt was
 * asked tells nothing new, and after one that arrives soon after it libvirt is asked again.
 */
export class LocalDomains {
  readonly #host: string;
  readonly #inventory: Inventory;
  readonly #onDefinition: (uuid: string, definition: Definition | undefined) => void;
  readonly #entries = new Map<string, Entry>();
  /** The domains that are migrating away; see {@link leaving}. */
  readonly #leaving = new Set<string>();
  /** Those of them that libvirt no longer has. */
  #gone: Set<string> = new Set();
  /** The domains with a managed save image. */
  #saved: ReadonlySet<string> = new Set();

  readonly #now: () => Moment;

  /**
   * @param onDefinition called when a domain's definition has changed, or with undefined when the domain is
   * gone
   * @param now the clock for all times
   */
  constructor(
    host: string,
    inventory: Inventory,
    onDefinition: (uuid: string, definition: Definition | undefined) => void = () => {},
    now: () => Moment = () => performance.now(),
  ) {
    this.#host = host;
    this.#inventory = inventory;
    this.#onDefinition = onDefinition;
    this.#now = now;
  }

  /** The present time. */
  get moment(): Moment {
    return this.#now();
  }

  get(uuid: string): LocalDomain | undefined {
    return this.#entries.get(uuid)?.domain;
  }

  *values(): Iterable<LocalDomain> {
    for (const { domain } of this.#entries.values()) yield domain;
  }

  /** The known definition of a domain. */
  definition(uuid: string): Definition | undefined {
    return this.#entries.get(uuid)?.definition;
  }

  /** Parses a definition, unless it is the known one. */
  definitionOf(uuid: string, xml: string): Definition {
    const known = this.#entries.get(uuid)?.definition;
    return known?.xml === xml ? known : readDefinition(xml, uuid);
  }

  /**
   * The paths of the disks that a guest had in the last sample. They include disks that its definition lacks,
   * backing files, and the targets of copies. Empty if the guest does not run, and undefined if libvirt has
   * not told them. As long as a guest has the same disks, this is the same object, so that they need not be
   * compared after each sample.
   */
  guestDisks(uuid: string): readonly string[] | undefined {
    const entry = this.#entries.get(uuid);
    return entry && ACTIVE.has(entry.domain.runstate) ? entry.disks : [];
  }

  /** The CPU time that a guest has used since it started, in seconds. 0 if it does not run. */
  cpuSeconds(uuid: string): number {
    return (this.#entries.get(uuid)?.counters?.cpuTimeNs ?? 0) / 1e9;
  }

  /** Whether a run state of this domain was learned after the given time. */
  heardSince(uuid: string, moment: Moment): boolean {
    return (this.#entries.get(uuid)?.heard ?? 0) > moment;
  }

  /**
   * Updates a domain with an answer of libvirt.
   * @param asked the time before libvirt was asked
   * @param ts UTC milliseconds, for what has changed
   */
  learn(reading: DomainReading, asked: Moment, ts: number): void {
    this.#gone.delete(reading.uuid);
    const before = this.#entries.get(reading.uuid);
    const entry = this.#entryOf(reading, before, asked, ts);
    if (entry.domain === before?.domain) this.#entries.set(reading.uuid, entry);
    else this.#put(entry);
  }

  /**
   * Updates all domains. Those without an answer are removed, unless news of them has arrived in the
   * meantime. The inventory is updated once.
   */
  learnAll(readings: readonly DomainReading[], asked: Moment, ts: number): void {
    const kept = [...this.#entries.values()].filter(({ heard, domain: { uuid } }) =>
      heard > asked || this.#leaving.has(uuid)
    );
    const entries = readings.map((reading) =>
      this.#entryOf(reading, this.#entries.get(reading.uuid), asked, ts)
    );
    const known = new Set(this.#entries.keys());
    this.#entries.clear();
    this.#gone = this.#leaving.difference(new Set(readings.map(({ uuid }) => uuid)));
    for (const entry of [...kept, ...entries]) this.#entries.set(entry.domain.uuid, entry);
    for (const { domain: { uuid }, definition } of this.#entries.values()) {
      this.#onDefinition(uuid, definition);
    }
    for (const uuid of known) if (!this.#entries.has(uuid)) this.#onDefinition(uuid, undefined);
    this.#inventory.replaceVmsOf(
      this.#host,
      Array.from(this.#entries.values(), (entry) => this.#infoOf(entry)),
    );
  }

  /**
   * Sets whether the domain is migrating away. libvirt reports "running" until the very end of a migration,
   * then "paused", and finally no domain, while much may remain to be done. Until this is reset, the domain
   * is shown as migrating, even if libvirt has removed it. Afterwards the caller has to read the domain
   * again.
   */
  leaving(uuid: string, leaves: boolean, ts: number): void {
    if (leaves) this.#leaving.add(uuid);
    else this.#leaving.delete(uuid);
    const entry = this.#entries.get(uuid);
    if (leaves && entry) this.#show(entry, entry.domain.runstate, ts, this.moment);
    if (!leaves && this.#gone.delete(uuid)) this.forget(uuid);
  }

  /** The run state to be shown. */
  #shown(uuid: string, runstate: Runstate): Runstate {
    return this.#leaving.has(uuid) ? Runstate.migrating : runstate;
  }

  /**
   * Updates a run state from an event.
   * @param ts UTC milliseconds, for what has changed
   * @param arrived when the event arrived
   * @returns false if libvirt has to be asked, because the domain is unknown or the event may be outdated
   */
  hear(uuid: string, told: Runstate, ts: number, arrived: Moment = this.moment): boolean {
    const entry = this.#entries.get(uuid);
    if (!entry) return false;
    if (arrived <= entry.asked) return true;
    const isNews = entry.domain.runstate !== this.#shown(uuid, told);
    // A late event that only confirms the last answer must not outdate a newer one that is under way.
    if (arrived - entry.asked < LATE_MS) return !isNews;
    this.#show(entry, told, ts, arrived);
    return true;
  }

  /** Shows that virtxd has ended the guest itself. No answer of libvirt is newer, see {@link hear}. */
  ended(uuid: string, ts: number): void {
    const entry = this.#entries.get(uuid);
    if (entry) this.#show(entry, Runstate.poweroff, ts, this.moment);
  }

  #show(entry: Entry, told: Runstate, ts: number, heard: Moment): void {
    const { uuid } = entry.domain;
    const runstate = this.#shown(uuid, told);
    if (entry.domain.runstate === runstate) {
      this.#entries.set(uuid, { ...entry, heard });
    } else {
      const arriving = entry.domain.arriving && runstate === Runstate.startup;
      const domain = Object.freeze({
        ...entry.domain,
        runstate,
        arriving,
        ts: Math.max(ts, entry.domain.ts),
      });
      this.#put({ ...entry, domain, heard, ...ofThisRun(entry, runstate) });
    }
  }

  /**
   * Updates the figures from a sample.
   * @param atMs a time on the monotonic clock
   * @param mhz of one CPU
   */
  measure(stats: DomainStats, atMs: number, mhz: number): void {
    const entry = this.#entries.get(stats.uuid);
    if (!entry) return;
    const { domain, definition: { hardware }, counters: before } = entry;
    const active = ACTIVE.has(domain.runstate);
    const now = active ? countersOf(stats, atMs) : undefined;
    const figures = vmFigures({ stats, hardware, active, before, now, mhz }, domain.stats);
    // The memory and disk figures of a VM that is off stay the same for weeks; then the old object is kept.
    const measured = sameFigures(figures, domain.stats)
      ? domain
      : Object.freeze({ ...domain, stats: Object.freeze(figures) });
    // Otherwise each sample would leave an old entry of each VM behind, which V8 collects only rarely.
    if (!active && measured === domain && before === undefined && entry.disks === undefined) return;
    this.#entries.set(stats.uuid, {
      ...entry,
      domain: measured,
      counters: now ?? (active ? before : undefined),
      disks: active ? diskPaths(stats, entry.disks) : undefined,
    });
  }

  /**
   * Updates the figures of a VM that is off by the sizes of its disks. For a running guest, libvirt reports
   * them, unless its disks are being filled.
   */
  measureDisks(uuid: string, disks: readonly DiskSizes[]): void {
    const entry = this.#entries.get(uuid);
    if (!entry || (isActive(entry.domain) && !isStreaming(entry.domain.xml))) return;
    const { domain } = entry;
    const stats = Object.freeze({ ...domain.stats, ...diskFigures(disks, domain.stats) });
    this.#entries.set(uuid, { ...entry, domain: Object.freeze({ ...domain, stats }) });
  }

  /** The domains with a managed save image. */
  get saved(): ReadonlySet<string> {
    return this.#saved;
  }

  /** Replaces {@link saved}. @param ts UTC milliseconds, for what has changed */
  learnSaved(saved: ReadonlySet<string>, ts: number): void {
    const changed = saved.symmetricDifference(this.#saved);
    this.#saved = saved;
    for (const uuid of changed) {
      const entry = this.#entries.get(uuid);
      if (entry === undefined) continue;
      // A new time, because the digest that hosts compare does not cover this field.
      this.#put({
        ...entry,
        domain: Object.freeze({ ...entry.domain, ts: Math.max(ts, entry.domain.ts + 1) }),
      });
    }
  }

  /** Removes a domain that is gone. */
  forget(uuid: string): void {
    if (this.#leaving.has(uuid)) return void this.#gone.add(uuid);
    if (!this.#entries.delete(uuid)) return;
    this.#onDefinition(uuid, undefined);
    this.#inventory.removeVm(uuid, Infinity, this.#host);
  }

  /** The resources that each VM uses. */
  demands(): Iterable<LedgerVm> {
    return this.#entries.values().map(demandOf);
  }

  /** The same for one VM. */
  demand(uuid: string): LedgerVm | undefined {
    const entry = this.#entries.get(uuid);
    return entry && demandOf(entry);
  }

  #entryOf(reading: DomainReading, before: Entry | undefined, asked: Moment, ts: number): Entry {
    const { uuid, definition, arriving } = reading;
    const read = this.#shown(uuid, reading.runstate);
    const { xml, summary, flaw, hardware: { memoryMiB } } = definition;
    if (!before) {
      const stats = Object.freeze({ ...NO_FIGURES, memory_capacity: memoryMiB });
      const domain = Object.freeze({ uuid, summary, xml, flaw, runstate: read, arriving, stats, ts });
      return { domain, definition, counters: undefined, heard: 0, asked };
    }
    const isOvertaken = before.heard > asked;
    const runstate = isOvertaken ? before.domain.runstate : read;
    const since = isOvertaken ? before.asked : Math.max(asked, before.asked);
    if (before.domain.xml === xml && before.domain.runstate === runstate) return { ...before, asked: since };
    return {
      ...before,
      asked: since,
      definition,
      domain: Object.freeze({
        ...before.domain,
        summary,
        xml,
        flaw,
        runstate,
        arriving: arriving && runstate === Runstate.startup,
        ts: Math.max(ts, before.domain.ts),
      }),
      ...ofThisRun(before, runstate),
    };
  }

  #put(entry: Entry): void {
    const { domain: { uuid }, definition } = entry;
    if (this.#entries.get(uuid)?.definition !== definition) this.#onDefinition(uuid, definition);
    this.#entries.set(uuid, entry);
    this.#inventory.putVm(this.#infoOf(entry));
  }

  #infoOf({ domain, definition }: Entry): VmInfo {
    const { name, vlanid, custom, vcpus } = definition.summary;
    return {
      uuid: domain.uuid,
      name,
      host: this.#host,
      runstate: domain.runstate,
      vlanid,
      custom,
      vcpus,
      memory: Math.min(definition.hardware.memoryMiB, INT32_MAX),
      ...this.#saved.has(domain.uuid) && !isActive(domain) && { managedsave: true },
      ts: domain.ts,
    };
  }
}

function demandOf({ domain, definition: { summary, hardware }, counters }: Entry): LedgerVm {
  const active = ACTIVE.has(domain.runstate);
  // Until this run is sampled, the figures may be from before a change of the definition.
  const sampledMiB = active ? domain.stats.memory_capacity : 0;
  const memoryMiB = counters ? sampledMiB : Math.max(sampledMiB, hardware.memoryMiB);
  return {
    uuid: domain.uuid,
    name: summary.name,
    custom: summary.custom,
    vcpus: summary.vcpus,
    memoryMiB: hardware.giantPages ? 0 : memoryMiB,
    residentMiB: domain.stats.memory_used,
    hugepages: hardware.hugepages,
    active,
    arriving: domain.arriving,
    mhzUsed: domain.stats.mhz_used,
  };
}

/** The counters and disks of a VM's current run. Both are undefined if the guest has ended. */
function ofThisRun({ counters, disks }: Entry, runstate: Runstate): Pick<Entry, "counters" | "disks"> {
  return ACTIVE.has(runstate) ? { counters, disks } : { counters: undefined, disks: undefined };
}

/**
 * The paths of a domain's disks. If libvirt reports none, for example because QEMU hangs, the known ones
 * stay.
 */
function diskPaths(stats: DomainStats, known?: readonly string[]): readonly string[] | undefined {
  if (stats.block.length === 0) return known;
  const paths = [...stats.block.flatMap(({ path }) => path ?? []), ...stats.otherImages];
  return known?.length === paths.length && known.every((path, at) => path === paths[at]) ? known : paths;
}

function sameFigures(a: VmFigures, b: VmFigures): boolean {
  return (Object.keys(a) as (keyof VmFigures)[]).every((name) => a[name] === b[name]);
}
