// SPDX-License-Identifier: GPL-2.0-or-later
import type { EditGuard } from "../../model/dry_run.ts";
import type { Effect } from "../../model/effect.ts";
import { VirtxError } from "../../model/error.ts";
import { msg, safe } from "../../model/message.ts";
import { type ObjectKind, tagOf } from "../../registry/cluster_objects.ts";
import type { Precondition } from "../../vm/local/definition_tag.ts";
import type { Exchange } from "./exchange.ts";

export interface GuardedKind extends Pick<ObjectKind<unknown>, "name" | "called"> {
  /** For objects that grant rights: those that an edit adds. A missing object is undefined. */
  readonly widenings?: (before: unknown, after: unknown) => readonly Effect[];
}

/** For the documentation of operations that have an {@link editGuard}. */
export const IF_MATCH = {
  "If-Match": { description: "The ETag that was read. A mismatch answers 412", example: "*" },
} as const;

/** Checks a request's If-Match, and keeps the old and new values for its audit entry. */
export function editGuard(kind: GuardedKind, precondition: Precondition, exchange: Exchange): EditGuard {
  return {
    kind: kind.name,
    check(object) {
      if (precondition === undefined || object !== undefined && precondition(tagOf(object))) return;
      const why = msg`the ETag does not match; read it again, and retry`;
      throw new VirtxError("stale", msg`Cannot change ${safe(kind.called)}: ${why}`);
    },
    record: (before, after) => void (exchange.edit = { before, after }),
  };
}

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
