// SPDX-License-Identifier: GPL-2.0-or-later
import { sanitize } from "./sanitize.ts";

/** How long ago something was: "3s", "5m", "2h", "4d", or "-" if that is unknown. */
export function age(thenMs: number, nowMs: number): string {
  return thenMs > 0 ? span(Math.max(0, nowMs - thenMs)) : "-";
}

/** A duration in its largest units: 850 ms is "0s", 75 s is "1m15s", 26 h is "1d2h". */
export function span(ms: number): string {
  const seconds = Math.floor(ms / 1000);
  if (seconds < 60) return `${seconds}s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 10) return joined(minutes, "m", seconds % 60, "s");
  if (minutes < 60) return `${minutes}m`;
  const hours = Math.floor(minutes / 60);
  if (hours < 24) return hours < 10 ? joined(hours, "h", minutes % 60, "m") : `${hours}h`;
  const days = Math.floor(hours / 24);
  return days < 10 ? joined(days, "d", hours % 24, "h") : `${days}d`;
}

/** A duration with tenths of a second if it is short: "0.8s", "1m15s". */
export function elapsed(ms: number): string {
  return ms < 10_000 ? `${(Math.max(0, ms) / 1000).toFixed(1)}s` : span(ms);
}

function joined(large: number, unit: string, small: number, smaller: string): string {
  return small === 0 ? `${large}${unit}` : `${large}${unit}${small}${smaller}`;
}

/** A size in MiB, rounded to three digits: "512 MiB", "15.7 GiB". formatSize prints exact sizes. */
export function amount(mib: number): string {
  const size = Math.abs(mib);
  if (size < 1024) return `${round(mib)} MiB`;
  if (size < 1024 * 1024) return `${round(mib / 1024)} GiB`;
  return `${round(mib / 1024 / 1024)} TiB`;
}

/** What is left of a resource that can be overcommitted: "2 GiB", or "2 GiB short". */
export function remainder(left: number, text: (value: number) => string = amount): string {
  return left < 0 ? `${text(-left)} short` : text(left);
}

/** A rate in KiB per second: "12 KiB/s", "1.5 MiB/s". */
export function rate(kibPerS: number): string {
  return kibPerS < 1024 ? `${round(kibPerS)} KiB/s` : `${amount(kibPerS / 1024)}/s`;
}

/** A frequency in MHz: "800 MHz", "2.4 GHz". */
export function frequency(mhz: number): string {
  return Math.abs(mhz) < 1000 ? `${round(mhz)} MHz` : `${round(mhz / 1000)} GHz`;
}

/** A time in UTC as in ISO 8601, to the second, or "-" if it is 0 or out of range. */
export function instant(ms: number): string {
  const date = new Date(ms);
  return ms > 0 && !Number.isNaN(date.getTime()) ? date.toISOString().replace(/\.\d+Z$/, "Z") : "-";
}

/** The same for programs, with null instead of "-" for 0. */
export function instantOrNull(ms: number): string | null {
  return ms > 0 ? instant(ms) : null;
}

/** A part of a whole in percent: "42 %", or "-" if the whole is 0. */
export function percent(part: number, whole: number): string {
  return whole > 0 ? `${Math.round(part / whole * 100)} %` : "-";
}

/** "1 VM", "3 VMs". */
export function counted(count: number, word: string): string {
  return `${count} ${word}${count === 1 ? "" : "s"}`;
}

/** The most names that are listed. */
const NAMED_MAX = 5;

/** "web1", "web1 and web2", or "web1, web2, web3, web4, web5 and 12 more". */
export function nameList(all: readonly { readonly name: string }[]): string {
  const names = all.slice(0, NAMED_MAX).map(({ name }) => sanitize(name));
  if (all.length > NAMED_MAX) return `${names.join(", ")} and ${all.length - NAMED_MAX} more`;
  const last = names.pop() ?? "nothing";
  return names.length === 0 ? last : `${names.join(", ")} and ${last}`;
}

/** Rounds to three significant digits. */
function round(value: number): string {
  const digits = Math.abs(value) >= 100 ? 0 : Math.abs(value) >= 10 ? 1 : 2;
  return String(Number(value.toFixed(digits)));
}
