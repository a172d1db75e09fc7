// SPDX-License-Identifier: GPL-2.0-or-later
import {
  type ErrorCode,
  type ErrorKind,
  isSpecificCode,
  kindOfCode,
  SPECIFIC_CODES,
} from "../model/error_codes.ts";

/** The beginning of the types of all problems of virtxd. */
export const TYPE_PREFIX = "urn:virtx:problem:";

interface Fault {
  readonly status: number;
  readonly title: string;
}

/**
 * The status of each kind of failure (protocol.md §1, "Errors of the prototype"). Nothing else decides
 * statuses.
 */
const KINDS: Readonly<Record<ErrorKind, Fault>> = {
  invalid: { status: 400, title: "The request is not valid" },
  unauthenticated: { status: 401, title: "The request has no valid credentials" },
  denied: { status: 403, title: "The request is not permitted" },
  not_found: { status: 404, title: "There is no such resource" },
  cancelled: { status: 409, title: "It was cancelled" },
  duplicate: { status: 409, title: "Another VM has that name" },
  stale: { status: 412, title: "The definition has changed since it was read" },
  conflict: { status: 422, title: "The state of the resource does not allow this" },
  refused: { status: 424, title: "libvirt refused" },
  too_many_requests: { status: 429, title: "The client has sent too many requests" },
  internal: { status: 500, title: "virtxd failed" },
  unimplemented: { status: 501, title: "This cluster cannot do that" },
  unreachable: { status: 502, title: "Another host could not be reached" },
  unavailable: { status: 503, title: "Something that the request needs is unavailable" },
  timeout: { status: 504, title: "It took too long" },
  storage: { status: 507, title: "Storage could not be provisioned" },
  loop: { status: 508, title: "A forwarded request reached the wrong host" },
};

/** Failures before any operation is known. */
export const HTTP_FAULTS = {
  body_incomplete: { status: 400, title: "The request body is not complete" },
  client_gone: { status: 400, title: "The client disconnected" },
  no_such_path: { status: 404, title: "There is no such path" },
  method_not_allowed: { status: 405, title: "The path does not have this method" },
  body_too_slow: { status: 408, title: "The request body did not arrive in time" },
  body_too_large: { status: 413, title: "The request body is too large" },
  not_json: { status: 415, title: "The request body is not JSON" },
  upgrade_required: { status: 426, title: "The path is for another protocol than HTTP" },
} as const satisfies Readonly<Record<string, Fault>>;

/** The HTTP status of a kind of failure. */
export function statusOf(kind: ErrorKind): number {
  return KINDS[kind].status;
}

/**
 * The kind of failure of an answer, by its problem type if that is one of virtxd's, otherwise by its status.
 */
export function kindOf(type: string, status: number): ErrorKind {
  const name = type.startsWith(TYPE_PREFIX) ? type.slice(TYPE_PREFIX.length) : "";
  for (const kind of Object.keys(KINDS) as ErrorKind[]) if (kind === name) return kind;
  for (const kind of Object.keys(KINDS) as ErrorKind[]) if (statusOf(kind) === status) return kind;
  return status >= 400 && status < 500 ? "invalid" : "internal";
}

/**
 * The code of a failure that another host or a stored record describes. It is the kind if the code is
 * missing, or unknown, as from a later version.
 */
export function codeOf(code: unknown, kind: ErrorKind): ErrorCode {
  return typeof code === "string" && isSpecificCode(code) && kindOfCode(code) === kind ? code : kind;
}

/** The title of problems of this kind. */
export function titleOf(kind: ErrorKind): string {
  return KINDS[kind].title;
}

/** Every code that an answer can have, with its status, for the OpenAPI document. */
export function allCodes(): readonly {
  readonly code: string;
  readonly status: number;
  readonly meaning: string;
}[] {
  const faults = Object.entries<Fault>({ ...KINDS, ...HTTP_FAULTS });
  return [
    ...faults.map(([code, { status, title }]) => ({ code, status, meaning: title })),
    ...Object.entries(SPECIFIC_CODES).map(([code, { kind, meaning }]) => ({
      code,
      status: statusOf(kind),
      meaning,
    })),
  ].toSorted((a, b) => a.status - b.status);
}
