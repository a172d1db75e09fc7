// SPDX-License-Identifier: GPL-2.0-or-later
/** A remote's bandwidth limit, in bit/s. Lines are sold in decimal bits, disks measured in binary bytes. */
import { VirtxError } from "../../../model/error.ts";

const BITRATE_MIN = 100_000;
const BITRATE_MAX = 1e12;

const UNITS: Readonly<Record<string, number>> = {
  Gbit: 1e9,
  Mbit: 1e6,
  kbit: 1e3,
  GiB: 8 * 2 ** 30,
  MiB: 8 * 2 ** 20,
  KiB: 8 * 2 ** 10,
  bit: 1,
};

/** 0 means no limit. */
export function isBitrate(bitrate: number): boolean {
  return bitrate === 0 || bitrate >= BITRATE_MIN && bitrate <= BITRATE_MAX;
}

/** Reads `20Mbit`, `1.5MiB/s` or `0`. @throws VirtxError invalid */
export function parseBitrate(text: string): number {
  if (text === "0") return 0;
  const [, number, unit] = /^(\d+(?:\.\d+)?) ?([a-z]+)(?:\/s)?$/.exec(text.toLowerCase()) ?? [];
  const [, factor = NaN] = Object.entries(UNITS).find(([name]) => name.toLowerCase() === unit) ?? [];
  const bitrate = Number(number) * factor;
  if (isBitrate(bitrate)) return Math.round(bitrate);
  const message = "must be 0, or a rate from 100kbit to 1000Gbit, such as 20Mbit or 5MiB";
  throw new VirtxError("invalid", `The bandwidth ${message}`);
}

/** In the largest unit that is exact. */
export function formatBitrate(bitrate: number): string {
  const [unit, factor] = Object.entries(UNITS).find(([, factor]) => bitrate % factor === 0) ?? ["bit", 1];
  return `${bitrate / factor}${unit}/s`;
}
