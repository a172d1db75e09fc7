// SPDX-License-Identifier: GPL-2.0-or-later
/** Draws the report's conclusions. It says "none" only if every place that could have a copy has answered. */
import type { BackupTarget, OffsiteBackup, Token } from "../../../model/api.gen.ts";
import { scopeText } from "../../../model/access/scope_text.ts";
import type { Facts, Known } from "./facts.ts";

export interface Copy {
  readonly kind: "backup" | "off-site" | "replica" | "vault";
  /** The pool, target, remote or vault. */
  readonly place: string;
  readonly taken: number;
}

export interface Drill {
  readonly place: string;
  readonly time: number;
  readonly passed: boolean;
}

/** With `found`, `unknown` names the places that may have something newer. */
export interface Finding<T> {
  readonly status: "found" | "none" | "unknown";
  readonly latest: T | undefined;
  readonly unknown: readonly string[];
}

export interface VmReport {
  readonly uuid: string;
  readonly name: string;
  readonly newest: Finding<Copy>;
  /** The newest copy that no credential of this cluster can delete. */
  readonly immutable: Finding<Copy>;
  readonly drill: Finding<Drill>;
}

/** A way into the cluster that needs no second factor, or may need none. */
export interface Login {
  readonly kind: "token" | "certificate" | "sso" | "remote" | "host";
  readonly name: string;
  readonly role: string;
  readonly scope: string;
  /** Whether it also opens the web UI. */
  readonly browser: "yes" | "no" | "unknown";
  readonly secondFactor: "no" | "unknown";
}

export interface Report {
  readonly time: number;
  readonly hosts: readonly string[];
  readonly vms: readonly VmReport[];
  readonly logins: readonly Login[];
  /** What the reader must know about the report's own sources. */
  readonly notes: readonly string[];
}

/** What one place knows of all VMs. */
interface Place {
  readonly copies?: ReadonlyMap<string, Copy>;
  readonly drills?: ReadonlyMap<string, Drill>;
  /** Whether its copies are out of the cluster's reach, or why that is not known. */
  readonly isImmutable: boolean | string;
  /** Why it may have more than `copies` and `drills` say. */
  readonly gap?: string | undefined;
  /** The same for single VMs, by their UUIDs. */
  readonly vmGaps?: ReadonlyMap<string, string>;
  /** Whether it records drills. */
  readonly hasDrills?: boolean;
}

export function buildReport(facts: Facts): Report {
  const places = [localPlace(facts), ...targetPlaces(facts), ...vaultPlaces(facts), ...replicaPlaces(facts)];
  const vms = facts.vms.map(({ uuid, name }): VmReport => {
    const copiesIn = (some: readonly Place[]): Copy[] =>
      some.flatMap(({ copies }) => copies?.get(uuid) ?? []);
    const gapsIn = (some: readonly Place[]): string[] =>
      some.flatMap(({ gap, vmGaps }) => gap ?? vmGaps?.get(uuid) ?? []);
    const safe = places.filter(({ isImmutable }) => isImmutable === true);
    const undecided = places.flatMap(({ isImmutable, copies, gap, vmGaps }) =>
      typeof isImmutable === "string" && (gap || vmGaps?.has(uuid) || copies?.has(uuid)) ? isImmutable : []
    );
    const drills = places.flatMap(({ drills }) => drills?.get(uuid) ?? []);
    return {
      uuid,
      name,
      newest: findingOf(copiesIn(places), ({ taken }) => taken, gapsIn(places)),
      immutable: findingOf(copiesIn(safe), ({ taken }) => taken, [...gapsIn(safe), ...undecided]),
      drill: findingOf(drills, ({ time }) => time, gapsIn(places.filter(({ hasDrills }) => hasDrills))),
    };
  });
  return { time: facts.now, hosts: facts.hosts, vms, logins: loginsOf(facts), notes: notesOf(facts, vms) };
}

function findingOf<T>(all: readonly T[], timeOf: (one: T) => number, unknown: readonly string[]): Finding<T> {
  const latest = all.toSorted((a, b) => timeOf(a) - timeOf(b)).at(-1);
  return { status: latest ? "found" : unknown.length > 0 ? "unknown" : "none", latest, unknown };
}

/** A protected backup is not immutable: an administrator can end its protection. */
function localPlace({ backups }: Facts): Place {
  if ("unknown" in backups) {
    return { isImmutable: false, hasDrills: true, gap: `backups: ${backups.unknown}` };
  }
  const { items, missing } = backups.value;
  const copies = items.filter(({ isGood }) => isGood)
    .map(({ vm, pool, taken }) => [vm, { kind: "backup", place: pool, taken }] as const);
  const drills = items.flatMap(({ vm, pool, test }) =>
    test ? [[vm, { place: pool, time: test.time, passed: test.passed }] as const] : []
  );
  return {
    copies: latestByVm(copies, ({ taken }) => taken),
    drills: latestByVm(drills, ({ time }) => time),
    isImmutable: false,
    hasDrills: true,
    gap: missing.length > 0 ? `this host cannot list the backups in ${missing.join(", ")}` : undefined,
  };
}

function targetPlaces({ targets, now }: Facts): readonly Place[] {
  if ("unknown" in targets) return [{ isImmutable: true, gap: `off-site targets: ${targets.unknown}` }];
  return targets.value.map(({ target, backups }) => {
    const isImmutable = immutabilityOf(target, now);
    if ("unknown" in backups) return { isImmutable, gap: `target ${target.name}: ${backups.unknown}` };
    const copyOf = ({ vm, taken }: OffsiteBackup) =>
      [vm, { kind: "off-site", place: target.name, taken }] as const;
    // Older versions record no state. Their jobs could not leave out a disk, but a manual backup could.
    const complete = backups.value.filter(({ state, job }) => state ? state === "complete" : job !== "");
    const copies = latestByVm(complete.map(copyOf), ({ taken }) => taken);
    const unrecorded = backups.value.filter(({ vm, state, taken }) =>
      !state && taken > (copies.get(vm)?.taken ?? 0)
    );
    const gap = `target ${target.name} has manual backups of an older version, which may lack disks`;
    return { isImmutable, copies, vmGaps: new Map(unrecorded.map(({ vm }) => [vm, gap])) };
  });
}

function immutabilityOf(
  { name, lockdays, lockeduntil = 0, appendonly }: BackupTarget,
  now: number,
): boolean | string {
  if (lockdays) return lockeduntil > now || `the locks in target ${name} have not been confirmed`;
  // The setting only keeps virtxd from deleting, and an administrator can turn it off.
  return appendonly && `only the server of target ${name} knows whether it enforces append-only`;
}

function vaultPlaces({ vaults }: Facts): readonly Place[] {
  const common = { isImmutable: true, hasDrills: true };
  if ("unknown" in vaults) return [{ ...common, gap: `vaults: ${vaults.unknown}` }];
  return vaults.value.map(({ name: place, held }) => {
    if ("unknown" in held) return { ...common, gap: `vault ${place}: ${held.unknown}` };
    const { items, time, more } = held.value;
    const gap = time === 0 ? "has not reported yet" : more && "has more VMs than it can report";
    return {
      ...common,
      copies: new Map(
        items.filter(({ taken }) => taken > 0).map(({ vm, taken }) => [vm, { kind: "vault", place, taken }]),
      ),
      drills: new Map(
        items.filter(({ tested }) => tested > 0).map((
          { vm, tested, passed },
        ) => [vm, { place, time: tested, passed }]),
      ),
      gap: gap ? `vault ${place} ${gap}` : undefined,
    };
  });
}

/**
 * This cluster writes its replicas. Only a remote's trash is out of reach, and it does not list that here.
 */
function replicaPlaces({ replicas, remotes }: Facts): readonly Place[] {
  if ("unknown" in replicas) return [{ isImmutable: false, gap: `replicas: ${replicas.unknown}` }];
  const sent = replicas.value.filter(({ role, synced }) => role === "source" && synced > 0);
  return Array.from(Map.groupBy(sent, ({ remote }) => remote), ([place, all]) => {
    const remote = valueOf(remotes)?.find(({ name }) => name === place);
    const mayHoldPoints = "unknown" in remotes ||
      remote !== undefined && remote.peertrashdays !== 0 && remote.peershare !== "admin";
    return {
      isImmutable: mayHoldPoints &&
        `only remote ${place} knows which points of a replica it holds in a trash`,
      copies: new Map(all.map(({ uuid, synced }) => [uuid, { kind: "replica", place, taken: synced }])),
    };
  });
}

function latestByVm<T>(
  entries: readonly (readonly [string, T])[],
  timeOf: (one: T) => number,
): ReadonlyMap<string, T> {
  return new Map(entries.toSorted(([, a], [, b]) => timeOf(a) - timeOf(b)));
}

/** Accounts are not among them, since each has a second factor. */
function loginsOf({ tokens, policy, sso, remotes, now }: Facts): readonly Login[] {
  const tokensInBrowser = "unknown" in policy ? "unknown" : policy.value.second_factor ? "no" : "yes";
  const ofToken = ({ name, role, scope, team, certificate }: Token): Login => ({
    kind: certificate ? "certificate" : "token",
    name,
    role,
    scope: team ? `team ${team}` : scope ? scopeText(scope) : "all",
    browser: certificate ? "yes" : tokensInBrowser,
    secondFactor: "no",
  });
  const outside = { scope: "all", browser: "yes", secondFactor: "unknown" } as const;
  const issuer = valueOf(sso)?.issuer;
  return [
    ...(valueOf(tokens) ?? []).filter(({ expires }) => expires === 0 || expires > now).map(ofToken),
    ...issuer
      ? [{ ...outside, kind: "sso", name: issuer, role: "by group", scope: "by group" } as const]
      : [],
    ...(tokensInBrowser === "no" ? [] : valueOf(remotes) ?? []).flatMap(({ name, share }) =>
      share ? { ...outside, kind: "remote", name, role: share } as const : []
    ),
    { ...outside, kind: "host", name: "root on any host", role: "admin" },
  ];
}

function notesOf(
  { incomplete, vaults, tokens, sso, remotes }: Facts,
  vms: readonly VmReport[],
): readonly string[] {
  const gaps = new Set(
    vms.flatMap(({ newest, immutable, drill }) =>
      [newest, immutable, drill].flatMap(({ unknown }) => unknown)
    ),
  );
  if (incomplete) gaps.add(`VMs may be missing: ${incomplete}`);
  if ("unknown" in tokens) gaps.add(`tokens: ${tokens.unknown}`);
  if ("unknown" in remotes) gaps.add(`remotes: ${remotes.unknown}`);
  if ("unknown" in sso) gaps.add(`SSO: ${sso.unknown}`);
  const receipts = (valueOf(vaults) ?? []).flatMap(({ name, held }) => {
    const time = valueOf(held)?.time;
    return time ? `Vault ${name} is shown as it reported at ${utcText(time)}.` : [];
  });
  return [...Array.from(gaps, (gap) => `Unknown: ${gap.replace(/\.$/, "")}.`), ...receipts];
}

function valueOf<T>(known: Known<T>): T | undefined {
  return "value" in known ? known.value : undefined;
}

/** Whoever reads a printed page may be in any time zone. */
export function utcText(time: number): string {
  return `${new Date(time).toISOString().slice(0, 16).replace("T", " ")} UTC`;
}
