// SPDX-License-Identifier: GPL-2.0-or-later
import type { AuditEntry } from "../api.gen.ts";

/** "ended": a long operation, whose note says how. */
export type AuditResult = "begun" | "ended" | "done" | "refused" | "failed";

export function auditResult({ status, note }: AuditEntry): AuditResult {
  if (status === undefined) return note ? "ended" : "begun";
  if (status < 400) return "done";
  return status === 401 || status === 403 ? "refused" : "failed";
}

/** What an entry is about, by its name at the time. @param nameNow for entries that have recorded none */
export function auditTarget(
  { target = "", name }: AuditEntry,
  nameNow: (uuid: string) => string | undefined,
): string {
  // Some targets describe the object beyond its name.
  if (name !== undefined) return target.includes(" ") ? target : name;
  return nameNow(target) ?? target;
}

/** Leaves out what was recorded before a request was carried out, if the answer is known as well. */
export function withoutBegun<Item extends AuditEntry & { readonly host: string }>(
  items: readonly Item[],
): readonly Item[] {
  const keyOf = ({ host, request }: Item): string => `${host} ${request}`;
  const answered = new Set(items.filter(({ status }) => status !== undefined).map(keyOf));
  return items.filter((item) => auditResult(item) !== "begun" || !answered.has(keyOf(item)));
}

/**
 * The last millisecond of a day, minute or second in ISO 8601. Undefined if there is no such time.
 * @param defaultZone for a text without one: UTC, or empty for local time
 */
export function parseUntil(text: string, defaultZone: "Z" | ""): number | undefined {
  const [, day, minute = "23:59", second = "59", zone = defaultZone] =
    /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d)(?::(\d\d))?(Z|[+-]\d\d:\d\d)?)?$/.exec(text) ?? [];
  const time = Date.parse(`${day}T${minute}:${second}.999${zone}`);
  // Date.parse takes 31 February for a day in March.
  return day !== undefined && time >= 0 && new Date(day).toISOString().startsWith(day) ? time : undefined;
}
