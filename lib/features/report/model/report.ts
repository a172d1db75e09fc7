// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Draws the report's conclusions. It says "found" only of a copy that is known to be there with all disks
 * that the VM wants backed up, and "none" only if every place that could have one has answered.
 */
import { type Facts, valueOf } from "./facts.ts";
import { type LoginRule, loginRulesOf } from "./login_rules.ts";
import { type Login, loginsOf } from "./logins.ts";
import { type Copy, type Drill, type Place, placesOf } from "./places.ts";
import { utcText } from "./utc_text.ts";

/** With `found`, `unknown` names the places that may have something newer. */
export interface Finding<T> {
  readonly status: "found" | "none" | "unknown";
  /** With `unknown`: the latest that there may be. */
  readonly latest: T | undefined;
  readonly unknown: readonly string[];
}

export interface CopyFinding extends Finding<Copy> {
  /** The latest copy that lacks disks, if that is newer than `latest`. It does not count. */
  readonly incomplete: Copy | undefined;
}

export interface VmReport {
  readonly uuid: string;
  readonly name: string;
  readonly newest: CopyFinding;
  /** The newest copy that no credential of this cluster can delete. */
  readonly immutable: CopyFinding;
  readonly drill: Finding<Drill>;
}

export interface Report {
  readonly time: number;
  readonly hosts: readonly string[];
  readonly vms: readonly VmReport[];
  readonly logins: readonly Login[];
  readonly loginRules: readonly LoginRule[];
  /** What the reader must know about the report's own sources. */
  readonly notes: readonly string[];
}

export function buildReport(facts: Facts): Report {
  const places = placesOf(facts);
  const safe = places.filter(({ isImmutable }) => isImmutable === true);
  const drillGaps = gapsIn(places.filter(({ hasDrills }) => hasDrills));
  // A VM's latest backup says which disks are left out on purpose.
  const oldestFirst = valueOf(facts.backups)?.items.toSorted((a, b) => a.taken - b.taken);
  const skippedOf = new Map(oldestFirst?.map(({ vm, skipped }) => [vm, skipped]));
  const vms = facts.vms.map(({ uuid, name }): VmReport => {
    const skipped = skippedOf.get(uuid) ?? [];
    const undecided = places.flatMap(({ isImmutable, copies, gap, vmGaps }) =>
      typeof isImmutable === "string" && (gap || vmGaps?.has(uuid) || copies?.get(uuid)?.length)
        ? isImmutable
        : []
    );
    const drill = latestOf(places.flatMap(({ drills }) => drills?.get(uuid) ?? []), ({ time }) => time);
    return {
      uuid,
      name,
      newest: copyFinding(uuid, skipped, places, []),
      immutable: copyFinding(uuid, skipped, safe, undecided),
      drill: { status: statusOf(drill, drillGaps), latest: drill, unknown: drillGaps },
    };
  });
  return {
    time: facts.now,
    hosts: facts.hosts,
    vms,
    logins: loginsOf(facts),
    loginRules: loginRulesOf(valueOf(facts.policy)),
    notes: notesOf(facts, vms),
  };
}

/** @param undecided why further places may count */
function copyFinding(
  vm: string,
  skipped: readonly string[],
  places: readonly Place[],
  undecided: readonly string[],
): CopyFinding {
  const all = places.flatMap(({ copies }) => copies?.get(vm) ?? []);
  const timeOf = ({ taken }: Copy): number => taken;
  const isWhole = ({ lacks }: Copy): boolean => lacks.every((path) => skipped.includes(path));
  const whole = all.filter(isWhole);
  const found = latestOf(whole.filter(({ unconfirmed }) => !unconfirmed), timeOf);
  const doubtful = whole.filter(({ taken }) => taken > (found?.taken ?? 0));
  const latest = found ?? latestOf(doubtful, timeOf);
  const lacking = all.filter((copy) =>
    !isWhole(copy) && !copy.unconfirmed && copy.taken > (latest?.taken ?? 0)
  );
  const unknown = [
    ...new Set([
      ...gapsIn(places),
      ...places.flatMap(({ vmGaps }) => vmGaps?.get(vm) ?? []),
      ...doubtful.flatMap(({ unconfirmed }) => unconfirmed ?? []),
      ...undecided,
    ]),
  ];
  return { status: statusOf(found, unknown), latest, unknown, incomplete: latestOf(lacking, timeOf) };
}

function statusOf(found: object | undefined, unknown: readonly string[]): Finding<unknown>["status"] {
  return found ? "found" : unknown.length > 0 ? "unknown" : "none";
}

function gapsIn(places: readonly Place[]): readonly string[] {
  return places.flatMap(({ gap }) => gap ?? []);
}

function latestOf<T>(all: readonly T[], timeOf: (one: T) => number): T | undefined {
  return all.toSorted((a, b) => timeOf(a) - timeOf(b)).at(-1);
}

function notesOf(
  { incomplete, vaults, tokens, joinTokens, users, policy, sso, remotes }: Facts,
  vms: readonly VmReport[],
): readonly string[] {
  const gaps = new Set(
    vms.flatMap(({ newest, immutable, drill }) =>
      [newest, immutable, drill].flatMap(({ unknown }) => unknown)
    ),
  );
  if (incomplete) gaps.add(`VMs may be missing: ${incomplete}`);
  for (
    const [what, known] of Object.entries({
      tokens,
      "join tokens": joinTokens,
      users,
      "login policy": policy,
      remotes,
      vaults,
      SSO: sso,
    })
  ) {
    if ("unknown" in known) gaps.add(`${what}: ${known.unknown}`);
  }
  const receipts = (valueOf(vaults) ?? []).flatMap(({ vault: { name }, held }) => {
    const time = held && valueOf(held)?.time;
    return time ? `Vault ${name} is shown as it reported at ${utcText(time)}.` : [];
  });
  return [...Array.from(gaps, (gap) => `Unknown: ${gap.replace(/\.$/, "")}.`), ...receipts];
}
