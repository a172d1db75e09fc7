// SPDX-License-Identifier: GPL-2.0-or-later
/** Decides which part starts when. Pure: pool.ts supplies the clock and the measurements. */
import { total } from "./durations.ts";
import { CHECK, type Part } from "./parts.ts";

/** The state of the machine, including what others do on it. */
export interface Load {
  readonly cores: number;
  /** The threads that ran or waited for a core, on average over the last seconds. */
  readonly runnable: number;
  readonly freeBytes: number;
}

export interface Running {
  readonly part: Part;
  /** The time since it started. */
  readonly seconds: number;
}

/** The recorded CPU shares of the running parts may add up to this: parts work in bursts. */
const BOOKED_PER_CORE = 1.25;
/** Up to this share parts start however busy the machine is, so that the tests always get on. */
const GUARANTEED_PER_CORE = 0.3;
/** A longer run queue adds no throughput. It only slows every part down until its waits time out. */
const RUNNABLE_PER_CORE = 2.5;
const LABS_PER_CORE = 4;
const PARTS_PER_CORE = 6;
/** For this long, a new part does not fully show in the measured load. */
const STARTING_SECONDS = 3;
/** The CPU time that the hosts of a lab need to come up. Labs start at least that far apart. */
const LAB_START_CPU_SECONDS = 4;
const PART_BYTES = 2 ** 30;
/** The fraction of the cores' time that a run really uses. */
const UTILISATION = 0.9;

/**
 * The order in which parts should start: the steps that others need, the check, then the longest tests first,
 * so that those which mostly wait overlap with the rest and the last to start are over soon. A few tests do
 * not wait for the check of their types.
 */
export function inStartOrder(parts: readonly Part[]): readonly Part[] {
  const needed = new Set(parts.flatMap(({ needs }) => needs));
  const installing = wallOf(parts.filter(({ exclusive }) => exclusive === "installing"));
  const rank = (part: Part) => {
    if (needed.has(part.name)) return 0;
    if (part.name === CHECK) return 1;
    return isAlone(part) ? 4 : part.command ? 3 : 2;
  };
  const length = (part: Part) => part.exclusive === "installing" ? installing : part.duration.wall;
  return parts.toSorted((a, b) => rank(a) - rank(b) || length(b) - length(a));
}

/**
 * The part to start now, if any. If nothing is running, there always is one.
 * @param waiting in the order of {@link inStartOrder}
 */
export function nextPart(
  waiting: readonly Part[],
  running: readonly Running[],
  load: Load,
): Part | undefined {
  const active = running.map(({ part }) => part);
  if (active.some(isAlone)) return undefined;
  const unfinished = new Set([...waiting, ...active].map(({ name }) => name));
  const labs = running.filter(({ part }) => part.isLab);
  const next = waiting.find((part) =>
    !part.needs.some((name) => unfinished.has(name)) &&
    !(isAlone(part) && active.length > 0) &&
    !(part.exclusive === "installing" && active.some(({ exclusive }) => exclusive === "installing")) &&
    !(part.isLab && labs.length >= LABS_PER_CORE * load.cores)
  );
  if (running.length === 0) return next;
  // Shorter parts do not jump in meanwhile: they would take the room of the long ones again and again.
  if (next?.isLab && labs.some(({ seconds }) => seconds < LAB_START_CPU_SECONDS / load.cores)) {
    return undefined;
  }
  return hasRoom(running, load) ? next : undefined;
}

function hasRoom(running: readonly Running[], { cores, runnable, freeBytes }: Load): boolean {
  const starting = running.filter(({ seconds }) => seconds < STARTING_SECONDS).length;
  if (running.length >= PARTS_PER_CORE * cores || freeBytes < (starting + 1) * PART_BYTES) return false;
  const booked = running.reduce((sum, { part: { duration } }) => sum + duration.cpu / duration.wall, 0);
  const queue = runnable + starting;
  if (booked < GUARANTEED_PER_CORE * cores) return true;
  // An idle core is filled even if the records say that there is none.
  return queue < (booked < BOOKED_PER_CORE * cores ? RUNNABLE_PER_CORE * cores : cores);
}

/** How long these parts take on an idle machine: as long as the scarcest resource needs for them. */
export function expectedSeconds(parts: readonly Part[], cores: number): number {
  const shared = parts.filter((part) => !isAlone(part));
  const readyAt = ({ needs }: Part) =>
    Math.max(0, ...parts.filter(({ name }) => needs.includes(name)).map(({ duration }) => duration.wall));
  return wallOf(parts.filter(isAlone)) + Math.max(
    total(shared.map(({ duration }) => duration)).cpu / (cores * UTILISATION),
    wallOf(shared.filter(({ isLab }) => isLab)) / (LABS_PER_CORE * cores),
    wallOf(shared.filter(({ exclusive }) => exclusive === "installing")),
    ...shared.map((part) => readyAt(part) + part.duration.wall),
  );
}

function isAlone(part: Part): boolean {
  return part.exclusive === "alone";
}

function wallOf(parts: readonly Part[]): number {
  return total(parts.map(({ duration }) => duration)).wall;
}
