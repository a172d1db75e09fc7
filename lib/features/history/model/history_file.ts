// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The history of one VM, host, pool or cluster: three rings of averages, for minutes, half hours and days.
 * A slot's place follows from its time, so hosts need no shared cursor, and writing one twice does no harm.
 * Each slot has its own checksum, so damage costs only the slots that it hits. See on-disk-format.md.
 *
 * New minutes of the current day can be written without reading the file ({@link minutesPatch}). Before the
 * first minute of a day replaces yesterday's, {@link HistoryFile.add} has to fold them into the other rings.
 */
import { type HistoryRange, RANGE_SHAPES } from "../../../model/history.ts";

/** How many figures a slot has. */
const FIGURES = 6;

const MAGIC = new TextEncoder().encode("virtxd history ");
const FORMAT = 1;
const HEADER_BYTES = 32;
/** Its number (u32), the figures (f32), its weight (u16) and a checksum (u16), all little-endian. */
const SLOT_BYTES = 32;
const WEIGHT_AT = 28;
const CHECKSUM_AT = 30;

interface Ring {
  /** The length of a slot. */
  readonly minutes: number;
  readonly slots: number;
}

const MINUTES: Ring = { minutes: 1, slots: 1_440 };
const DAYS: Ring = { minutes: 1_440, slots: 366 };

/** The rings of a file. Its name decides which it has. */
export type Layout = readonly Ring[];
const STANDARD_LAYOUT: Layout = [MINUTES, { minutes: 30, slots: 31 * 48 }, DAYS];
/** The same ranges in less space. */
export const COMPACT_LAYOUT: Layout = [
  MINUTES,
  { minutes: 30, slots: 8 * 48 },
  { minutes: 120, slots: 31 * 12 },
  DAYS,
];

export function fileBytes(layout: Layout = STANDARD_LAYOUT): number {
  return HEADER_BYTES + SLOT_BYTES * layout.reduce((sum, { slots }) => sum + slots, 0);
}

/** The averages of one minute, which is counted from 1970. */
export interface Point {
  readonly minute: number;
  readonly values: readonly number[];
}

interface Slot {
  /** Its time, in lengths of a slot since 1970. */
  readonly number: number;
  /** How many minutes it averages. */
  readonly weight: number;
  readonly values: readonly number[];
}

/** Evenly spaced averages, the oldest first. Undefined where nothing was measured. */
export interface Series {
  readonly firstMinute: number;
  readonly rows: readonly (readonly number[] | undefined)[];
}

/** The content of a history file in memory. */
export class HistoryFile {
  /** Whether a later version has written it. Such a file counts as empty, and must not be replaced. */
  readonly isLater: boolean;
  readonly #layout: Layout;
  readonly #rings: ReadonlyMap<Ring, (Slot | undefined)[]>;

  /** @param content anything: what is not a valid slot counts as a gap */
  constructor(content: Uint8Array = new Uint8Array(), layout: Layout = STANDARD_LAYOUT) {
    this.#layout = layout;
    this.isLater = MAGIC.every((byte, at) => content[at] === byte) && (content[MAGIC.length] ?? 0) > FORMAT;
    const view = new DataView(content.buffer, content.byteOffset, this.isLater ? 0 : content.length);
    this.#rings = new Map(
      layout.map((
        ring,
      ) => [ring, Array.from({ length: ring.slots }, (_, at) => readSlot(view, layout, ring, at))]),
    );
  }

  /** Adds minutes, and brings the coarser rings up to date. */
  add(points: readonly Point[], nowMinute: number): void {
    for (const ofDay of Map.groupBy(points, dayOf).values()) {
      this.#fold(nowMinute);
      for (const point of ofDay) this.#slotsOf(MINUTES)[point.minute % MINUTES.slots] = slotOf(point);
    }
    this.#fold(nowMinute);
  }

  /** A range that ends with the current minute. Call {@link add} first, even without points. */
  series(range: HistoryRange, nowMinute: number): Series {
    const { points, minutes } = RANGE_SHAPES[range];
    const ring = this.#layout.findLast((one) => minutes % one.minutes === 0) ?? MINUTES;
    const averages = this.#averages(ring, minutes, nowMinute);
    const first = Math.floor(nowMinute / minutes) - points + 1;
    const rows = Array.from({ length: points }, (_, at) => averages.get(first + at)?.values);
    return { firstMinute: first * minutes, rows };
  }

  encode(): Uint8Array<ArrayBuffer> {
    const content = new Uint8Array(fileBytes(this.#layout));
    content.set([...MAGIC, FORMAT]);
    const view = new DataView(content.buffer);
    for (const [ring, slots] of this.#rings) {
      slots.forEach((slot, at) => slot && writeSlot(view, offsetOf(this.#layout, ring, at), slot));
    }
    return content;
  }

  /** An average replaces one of the same time only if it has as many minutes: finer slots get reused. */
  #fold(nowMinute: number): void {
    for (const [at, ring] of this.#layout.entries()) {
      const finer = this.#layout[at - 1];
      if (finer === undefined) continue;
      const slots = this.#slotsOf(ring);
      for (const slot of this.#averages(finer, ring.minutes, nowMinute).values()) {
        const old = slots[slot.number % ring.slots];
        const isReplaced = old === undefined || old.number < slot.number ||
          old.number * ring.minutes > nowMinute || // from a clock that was ahead
          old.number === slot.number && old.weight <= slot.weight;
        if (isReplaced) slots[slot.number % ring.slots] = slot;
      }
    }
  }

  /** The slots of a ring, averaged to longer ones, by their numbers. */
  #averages(ring: Ring, minutes: number, nowMinute: number): ReadonlyMap<number, Slot> {
    const sums = new Map<number, { number: number; weight: number; values: number[] }>();
    for (const slot of this.#slotsOf(ring)) {
      if (slot === undefined || slot.number * ring.minutes > nowMinute) continue;
      const number = Math.floor(slot.number * ring.minutes / minutes);
      const sum = sums.getOrInsertComputed(
        number,
        () => ({ number, weight: 0, values: slot.values.map(() => 0) }),
      );
      sum.weight += slot.weight;
      slot.values.forEach((value, at) => sum.values[at] = (sum.values[at] ?? 0) + value * slot.weight);
    }
    for (const sum of sums.values()) sum.values = sum.values.map((value) => value / sum.weight);
    return sums;
  }

  #slotsOf(ring: Ring): (Slot | undefined)[] {
    return this.#rings.get(ring) ?? [];
  }
}

/** The UTC day of a minute. The ring of minutes starts over with each. */
export function dayOf({ minute }: Pick<Point, "minute">): number {
  return Math.floor(minute / MINUTES.slots);
}

/** The one write that stores these minutes. Undefined unless they follow each other within `day`. */
export function minutesPatch(
  points: readonly Point[],
  day: number,
): { readonly offset: number; readonly content: Uint8Array<ArrayBuffer> } | undefined {
  const first = points[0]?.minute ?? 0;
  if (!points.every((point, at) => point.minute === first + at && dayOf(point) === day)) return undefined;
  const content = new Uint8Array(points.length * SLOT_BYTES);
  const view = new DataView(content.buffer);
  points.forEach((point, at) => writeSlot(view, at * SLOT_BYTES, slotOf(point)));
  return { offset: offsetOf([MINUTES], MINUTES, first % MINUTES.slots), content };
}

function slotOf({ minute, values }: Point): Slot {
  return { number: minute, weight: 1, values: Array.from({ length: FIGURES }, (_, at) => values[at] ?? 0) };
}

function offsetOf(layout: Layout, ring: Ring, place: number): number {
  let before = 0;
  for (const other of layout) {
    if (other === ring) break;
    before += other.slots;
  }
  return HEADER_BYTES + SLOT_BYTES * (before + place);
}

function readSlot(view: DataView, layout: Layout, ring: Ring, place: number): Slot | undefined {
  const offset = offsetOf(layout, ring, place);
  if (offset + SLOT_BYTES > view.byteLength) return undefined;
  const number = view.getUint32(offset, true);
  const weight = view.getUint16(offset + WEIGHT_AT, true);
  if (weight === 0 || weight > ring.minutes || number % ring.slots !== place) return undefined;
  if (view.getUint16(offset + CHECKSUM_AT, true) !== checksumOf(view, offset)) return undefined;
  const values: number[] = [];
  for (let at = 0; at < FIGURES; at++) values.push(view.getFloat32(offset + 4 + 4 * at, true));
  return values.every((value) => value >= 0 && value < Infinity) ? { number, weight, values } : undefined;
}

function writeSlot(view: DataView, offset: number, { number, weight, values }: Slot): void {
  view.setUint32(offset, number, true);
  values.forEach((value, at) => view.setFloat32(offset + 4 + 4 * at, value, true));
  view.setUint16(offset + WEIGHT_AT, weight, true);
  view.setUint16(offset + CHECKSUM_AT, checksumOf(view, offset), true);
}

/** 32-bit FNV-1a of the bytes before it, folded to 16 bits. */
function checksumOf(view: DataView, offset: number): number {
  let hash = 0x811c9dc5;
  for (let at = offset; at < offset + CHECKSUM_AT; at++) {
    hash = Math.imul(hash ^ view.getUint8(at), 0x01000193);
  }
  return (hash ^ hash >>> 16) & 0xffff;
}
