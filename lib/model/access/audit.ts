// SPDX-License-Identifier: GPL-2.0-or-later
import type { AuditEntry } from "../api.gen.ts";

/** "ended": a long operation, whose note says how. */
export type AuditResult = "begun" | "ended" | "done" | "refused" | "failed";

export function auditResult({ status, note }: AuditEntry): AuditResult {
  if (status === undefined) return note ? "ended" : "begun";
  if (status < 400) return "done";
  return status === 401 || status === 403 ? "refused" : "failed";
}

/** Leaves out what was recorded before a request was carried out, if the answer is known as well. */
export function withoutBegun<Item extends AuditEntry & { readonly host: string }>(
  items: readonly Item[],
): readonly Item[] {
  const keyOf = ({ host, request }: Item): string => `${host} ${request}`;
  const answered = new Set(items.filter(({ status }) => status !== undefined).map(keyOf));
  return items.filter((item) => auditResult(item) !== "begun" || !answered.has(keyOf(item)));
}
