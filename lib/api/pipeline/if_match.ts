// SPDX-License-Identifier: GPL-2.0-or-later
import type { Mode, SetMode } from "../../model/dry_run.ts";
import type { Precondition } from "../../vm/local/definition_tag.ts";

/** Reads If-Match (RFC 9110 §13.1.1), which lists strong entity tags. Anything else in it matches nothing. */
export function readIfMatch(headers: Headers): Precondition {
  const header = headers.get("if-match");
  if (header === null) return undefined;
  const wanted = header.split(",").map((tag) => tag.trim());
  return (tag) => wanted.includes("*") || wanted.includes(entityTag(tag));
}

/** Formats a tag for the header ETag. */
export function entityTag(tag: string): string {
  return `"${tag}"`;
}

/** For the documentation of operations that call {@link mustBeNew}. */
export const IF_NONE_MATCH = {
  "If-None-Match": { description: "`*` only creates: if it exists, the answer is 412", example: "*" },
} as const;

/** Whether a request has `If-None-Match: *` (RFC 9110 §13.1.2). */
export function mustBeNew({ headers }: Request): boolean {
  return headers.get("if-none-match")?.trim() === "*";
}

/** Adds {@link mustBeNew} to the mode of a change. */
export function setMode(request: Request, mode: Mode = {}): SetMode {
  return { ...mode, mustBeNew: mustBeNew(request) };
}
