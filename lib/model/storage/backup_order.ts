// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The order of backups. A name is a time, and clocks can be wrong. So a backup records the earlier backups of
 * its VM that have later names, and no wrong clock affects more than the names that it gave.
 */
import { BACKUP_NAME } from "./backup.ts";

/** Names continue from one that is at most this far ahead. Clocks differ, and a second has one name. */
const AHEAD_MS = 600_000;

/** The name of a backup at this time, in UTC milliseconds. */
export function nameAt(time: number): string {
  return new Date(time).toISOString().slice(0, 19).replace(/[-:]/g, "").replace("T", "-");
}

/** 0 if it is no name of a backup. */
export function timeOf(name: string): number {
  const iso = name.replace(/^(....)(..)(..)-(..)(..)(..)$/, "$1-$2-$3T$4:$5:$6Z");
  return BACKUP_NAME.test(name) ? Date.parse(iso) || 0 : 0;
}

/** Whether a name lies in the future. Either its clock was wrong, or this one is. */
export function isAhead(name: string, now: number): boolean {
  return timeOf(name) > now + AHEAD_MS;
}

/**
 * The name of a new backup, and the later names that it follows nevertheless.
 * @param names those of the VM's backups in all pools
 * @param followed the names that they follow. These are not used again, also if their backups are gone
 */
export function nextName(
  names: readonly string[],
  now: number,
  followed: readonly string[] = [],
): { readonly name: string; readonly follows?: readonly string[] } {
  let time = names.filter((name) => !isAhead(name, now))
    .reduce((latest, name) => Math.max(latest, timeOf(name) + 1_000), now);
  const taken = new Set([...names, ...followed]);
  while (taken.has(nameAt(time))) time += 1_000;
  const name = nameAt(time);
  const follows = names.filter((other) => timeOf(other) > time).sort();
  return { name, ...follows.length > 0 && { follows } };
}

/** Sorts backups as they were made, the oldest first. */
export function inOrder<B extends { readonly vm: string; readonly name: string }>(
  backups: readonly B[],
  follows: (backup: B) => readonly string[] | undefined,
): B[] {
  const byName = backups.toSorted((a, b) => a.name < b.name ? -1 : Number(a.name > b.name));
  if (!byName.some(follows)) return byName;
  const waiting = Map.groupBy(byName, ({ vm, name }) => `${vm} ${name}`);
  const ordered: B[] = [];
  const place = (vm: string, name: string): void => {
    const found = waiting.get(`${vm} ${name}`) ?? [];
    waiting.delete(`${vm} ${name}`);
    for (const earlier of found.flatMap((backup) => follows(backup) ?? []).sort()) place(vm, earlier);
    ordered.push(...found);
  };
  for (const { vm, name } of byName) place(vm, name);
  return ordered;
}
