// SPDX-License-Identifier: GPL-2.0-or-later
/** Pairs a VM's devices with the entries of a definition that no key ties to one, without guessing. */
import type { Identity } from "./identity.ts";

/**
 * Whether an old device is the same one as a new device. `at` is the position among the old ones, `index`
 * among the new ones.
 */
export type Match<T> = (before: T, after: T, at: number, index: number) => boolean;

/** Each rule is tried on all devices that are left before the next one is. An old device is matched once. */
export function matchDevices<T>(
  old: readonly T[],
  wanted: readonly T[],
  rules: readonly Match<T>[],
): number[] {
  const taken = new Set<number>();
  const found = wanted.map(() => -1);
  for (const same of rules) {
    for (const [index, after] of wanted.entries()) {
      if (found[index] !== -1) continue;
      const at = old.findIndex((before, at) => !taken.has(at) && same(before, after, at, index));
      if (at < 0) continue;
      found[index] = at;
      taken.add(at);
    }
  }
  return found;
}

/** What an entry has in common with a device of one kind. */
export interface Evidence<T> {
  /** In all settings. */
  readonly agrees: (device: T, entry: T) => boolean;
  /** In what matters most: the size of a disk, the network of a NIC. */
  readonly isAlike: (device: T, entry: T) => boolean;
  /** Whether an ordinary edit turns the device into the entry. */
  readonly mayBecome: (device: T, entry: T) => boolean;
  /** Whether they are paired if nothing else is left, and there are as many entries as devices. */
  readonly isLastResort: (device: T, entry: T) => boolean;
  /** Whether pairing them has a consequence that cannot be undone. */
  readonly resizes: (device: T, entry: T) => boolean;
}

/** Entries that can each stand for several of the devices, or for a new one. */
export interface Doubt<T> {
  readonly entries: readonly T[];
  readonly devices: readonly T[];
}

/** The device of each entry that has one, or else why that cannot be told. */
export type Reading<T> = { readonly pairs: ReadonlyMap<T, T> } | { readonly doubt: Doubt<T> };

/**
 * The only reading of the entries. Those that agree with a device in all settings are paired first. The
 * order decides only if no device is added or removed, or between entries that say the same.
 */
export function readingOf<T extends Identity>(
  devices: readonly T[],
  entries: readonly T[],
  evidence: Evidence<T>,
): Reading<T> {
  const agrees = (device: T, entry: T): boolean =>
    !isRenamed(device, entry) && evidence.agrees(device, entry);
  const rules = { ...evidence, agrees };
  const reading = devices.length === entries.length && oneForOne(devices, entries, rules) ||
    withOthers(devices, entries, rules);
  if ("doubt" in reading) return reading;
  const pairs = [...reading.pairs];
  // It was renamed, or replaced.
  const [entry, device] = pairs.find(([entry, device]) => isRenamed(device, entry)) ?? [];
  if (entry && device) return { doubt: { entries: [entry], devices: [device] } };
  // [16] to [32, 16]: a disk was inserted, or this one has grown and another was appended.
  const inOrder = devices.map((device, at) => [entries[at], device] as const);
  const mayHaveGrown = inOrder.every(([entry, device]) => entry && evidence.mayBecome(device, entry)) &&
    inOrder.some(([entry, device]) => entry && evidence.resizes(device, entry));
  const displaced = inOrder.filter(([entry, device]) => entry && reading.pairs.get(entry) !== device);
  if (!mayHaveGrown || displaced.length === 0) return reading;
  const doubted = displaced.map(([, device]) => device);
  const isDoubted = (entry: T): boolean =>
    displaced.some(([one]) => one === entry) || doubted.some((device) => reading.pairs.get(entry) === device);
  return { doubt: { entries: entries.filter(isDoubted), devices: doubted } };
}

/** Had the two the same label, they would have been paired by it. */
function isRenamed(device: Identity, entry: Identity): boolean {
  return Boolean(device.label && entry.label);
}

/** The reading in which each device stays, if there is one. */
function oneForOne<T>(
  devices: readonly T[],
  entries: readonly T[],
  { agrees, isAlike, isLastResort, resizes }: Evidence<T>,
): Reading<T> | undefined {
  const inPlace = (rule: Match<T>): Match<T> => (device, entry, at, index) =>
    at === index && rule(device, entry, at, index);
  const rules = [agrees, isAlike, isLastResort].flatMap((rule) => [inPlace(rule), rule]);
  const found = matchDevices(devices, entries, rules);
  if (found.includes(-1)) return undefined;
  const pairs = new Map(entries.map((entry, index) => [entry, devices[found[index] ?? 0] as T]));
  const resized = [...pairs].filter(([entry, device]) => resizes(device, entry));
  if (found.every((at, index) => at === index) || resized.length === 0) return { pairs };
  // The order has changed, so it no longer tells which one is resized.
  const changed = [...pairs].filter(([entry, device]) => !agrees(device, entry));
  const doubted = devices.filter((one) => changed.some(([, device]) => !resizes(one, device)));
  if (doubted.length === 1) return { pairs };
  return { doubt: { entries: changed.map(([entry]) => entry), devices: doubted } };
}

/** The reading in which devices are added or removed. */
function withOthers<T extends Identity>(
  devices: readonly T[],
  entries: readonly T[],
  { agrees, mayBecome }: Evidence<T>,
): Reading<T> {
  const pairs = new Map<T, T>();
  const free = (): T[] => devices.filter((device) => ![...pairs.values()].includes(device));
  const open = (): T[] => entries.filter((entry) => !pairs.has(entry));
  const twinsOf = (entry: T): T[] => free().filter((device) => agrees(device, entry));
  const surplus: T[] = [];
  for (const entry of entries.toSorted((a, b) => twinsOf(a).length - twinsOf(b).length)) {
    const all = twinsOf(entry);
    if (pairs.has(entry) || all.length === 0) continue;
    const rivals = open().filter((other) =>
      twinsOf(other).length === all.length && all.every((device) => agrees(device, other))
    );
    // Whoever deletes an entry with a name means the device with that name.
    const unnamed = all.filter(({ label }) => !label);
    const twins = unnamed.length === rivals.length ? unnamed : all;
    const chosen = rivals.slice(0, twins.length);
    const isChoice = rivals.length > twins.length;
    if (twins.length > rivals.length || isChoice && chosen.some(({ label }) => label)) {
      return { doubt: { entries: rivals, devices: twins } };
    }
    for (const [at, rival] of chosen.entries()) pairs.set(rival, twins[at] as T);
    if (isChoice) surplus.push(...rivals);
  }
  const [left, wanted] = [free(), open()];
  const links = left.flatMap((device) =>
    wanted.filter((entry) => mayBecome(device, entry)).map((entry) => [entry, device] as const)
  );
  const isOneToOne = new Set(links.flat()).size === 2 * links.length;
  const isComplete = links.length === Math.min(left.length, wanted.length) || left.length === wanted.length;
  if (isOneToOne && isComplete && links.every(([entry]) => !surplus.includes(entry))) {
    return { pairs: new Map([...pairs, ...links]) };
  }
  return { doubt: { entries: wanted, devices: left } };
}
