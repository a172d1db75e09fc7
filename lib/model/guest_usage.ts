// SPDX-License-Identifier: GPL-2.0-or-later
/** How a guest experiences its memory and disks. Unlike those of usage.ts, these figures can be unknown. */
export const GUEST_FIGURES = ["guestmemory", "readiops", "writeiops", "readlatency", "writelatency"] as const;
export type GuestFigure = (typeof GUEST_FIGURES)[number];

/** MiB, requests per second, and milliseconds per request. */
export type GuestUsage = { readonly [Figure in GuestFigure]?: number | undefined };
export type GuestColumns = { readonly [Figure in GuestFigure]?: readonly (number | null)[] | undefined };

/** Per second: the completed requests, and the milliseconds that they took together. */
export type DiskLoad = readonly [reads: number, writes: number, readMs: number, writeMs: number];

/**
 * The form in which the figures are stored. Its numbers can be averaged: a latency is then weighted by its
 * requests, and a time without reports of memory does not count as 0 MiB.
 */
export type GuestLoad = readonly [...DiskLoad, memoryMiB: number, memoryReports: number];
export const GUEST_LOAD_LENGTH: GuestLoad["length"] = 6;

export function guestLoadOf(disks: readonly DiskLoad[], memoryMiB: number | undefined): GuestLoad {
  const sum = (at: 0 | 1 | 2 | 3): number => disks.reduce((total, disk) => total + disk[at], 0);
  return [sum(0), sum(1), sum(2), sum(3), memoryMiB ?? 0, Number(memoryMiB !== undefined)];
}

/** @param load a {@link DiskLoad}, a {@link GuestLoad}, or an average of such */
export function guestUsageOf(load: Iterable<number> | undefined): GuestUsage {
  if (load === undefined) return {};
  const [reads = 0, writes = 0, readMs = 0, writeMs = 0, memoryMiB = 0, memoryReports = 0] = load;
  const rounded = (value: number): number => Math.round(value * 1_000) / 1_000;
  return {
    ...memoryReports > 0 && { guestmemory: Math.round(memoryMiB / memoryReports) },
    readiops: rounded(reads),
    writeiops: rounded(writes),
    ...reads > 0 && { readlatency: rounded(readMs / reads) },
    ...writes > 0 && { writelatency: rounded(writeMs / writes) },
  };
}

export function guestColumnsOf(loads: readonly (Iterable<number> | undefined)[]): GuestColumns {
  const points = loads.map(guestUsageOf);
  return byGuestFigure((figure) => points.map((point) => point[figure] ?? null));
}

export function byGuestFigure<T>(value: (figure: GuestFigure) => T): Record<GuestFigure, T> {
  return Object.fromEntries(GUEST_FIGURES.map((figure) => [figure, value(figure)])) as Record<GuestFigure, T>;
}

/** Whether any point has this figure. */
export function isMeasured(columns: GuestColumns | undefined, figure: GuestFigure): boolean {
  return columns?.[figure]?.some((value) => value !== null) ?? false;
}
