// SPDX-License-Identifier: GPL-2.0-or-later
import type { Peer } from "../../cluster/members/ports.ts";
import { toError } from "../../http/answer_error.ts";
import type { BodyBudget } from "../../http/body_budget.ts";
import { HEADERS } from "../../http/headers.ts";
import { PROBLEM_JSON } from "../../http/problem.ts";
import { readBytes } from "../../http/read_bytes.ts";
import { BYTES_TYPE, JSON_TYPE, PNG_TYPE } from "../../http/respond.ts";
import { VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import { formatLogin, formatUser, type ForwardedLogin, scopeDigest } from "../../wire/principal.ts";
import { backupQuotaOf, type Exchange, hasGrant, hasQuota, hostHeader, newVmOf } from "./exchange.ts";

/**
 * The headers that are forwarded. Tokens are not among them, so a false host cannot collect any: the header
 * {@link HEADERS.principal} names the user instead.
 */
const REQUEST_HEADERS = ["accept", "if-match", "if-none-match", "prefer", "idempotency-key"];
const ANSWER_HEADERS = [
  "etag",
  "link",
  "location",
  "preference-applied",
  "retry-after",
  "warning",
  HEADERS.warningFields,
  HEADERS.stale,
  HEADERS.host,
  HEADERS.operation,
  HEADERS.trashUntil,
  HEADERS.trashUndo,
  HEADERS.effects,
];

/** The longest answer that is passed back, in bytes. */
const ANSWER_MAX_BYTES = 16 * 1024 * 1024;

/** The answer of another host, as far as it is passed back. */
export interface ForwardedAnswer {
  readonly status: number;
  readonly headers: Headers;
  /** Empty if there is no body. */
  readonly bytes: Uint8Array<ArrayBuffer>;
}

/** @param operation the id for the operation on the other host */
export function forwardedHeaders(exchange: Exchange, operation?: string): Headers {
  const { request, connection, id, principal } = exchange;
  const headers = new Headers({ [HEADERS.requestId]: id });
  if (principal?.kind !== "host") headers.set(HEADERS.principal, formatUser(principal));
  const login = loginOf(exchange);
  if (login) headers.set(HEADERS.login, formatLogin(login));
  if (hasQuota(exchange)) headers.set(HEADERS.quota, "1");
  if (hasGrant(exchange)) headers.set(HEADERS.grant, "1");
  const backupQuota = backupQuotaOf(exchange);
  if (backupQuota !== undefined) headers.set(HEADERS.backupQuota, String(backupQuota));
  const newVm = newVmOf(exchange);
  if (newVm !== undefined) headers.set(HEADERS.newVm, newVm);
  if (operation !== undefined) headers.set(HEADERS.operation, operation);
  for (const name of REQUEST_HEADERS) {
    const value = request.headers.get(name);
    if (value !== null) headers.set(name, value);
  }
  const way = [hostHeader(exchange, HEADERS.forwardedFor), connection.client()].filter(Boolean).join(", ");
  if (way !== "") headers.set(HEADERS.forwardedFor, way);
  return headers;
}

function loginOf({ principal, forwarded, listNumber = 0 }: Exchange): ForwardedLogin | undefined {
  if (principal?.kind !== "user" || principal.login === undefined) return undefined;
  return forwarded ?? { login: principal.login, list: listNumber, scope: scopeDigest(principal.scope) };
}

/**
 * Reads the answer of another host. It never gets a media type that a browser would run.
 * @throws VirtxError unreachable if no host of virtxd answers like that; the plain-text errors of the
 * prototype
 */
export async function readForwardedAnswer(
  response: Response,
  { name }: Peer,
  budget: BodyBudget,
): Promise<ForwardedAnswer> {
  const { status } = response;
  using share = budget.share(() => {}); // the request's deadline ends a slow answer
  const bytes = await readBytes(response.body, ANSWER_MAX_BYTES, () => {
    throw new VirtxError("unreachable", msg`Host "${name}" answers more than ${ANSWER_MAX_BYTES} bytes`);
  }, (more) => share.grow(more));
  if (status >= 300 && status < 400 && status !== 304) {
    const why = msg`answers with status ${status}: is it a host of virtxd?`;
    throw new VirtxError("unreachable", msg`Host "${name}" ${why}`);
  }
  const isProblem = response.headers.get("content-type")?.startsWith(PROBLEM_JSON);
  if (!response.ok && status !== 304 && !isProblem) {
    throw toError(response, new TextDecoder().decode(bytes));
  }
  const type = [PNG_TYPE, BYTES_TYPE].find((type) => type === response.headers.get("content-type")) ??
    JSON_TYPE;
  const headers = new Headers({ "content-type": response.ok ? type : PROBLEM_JSON });
  for (const header of ANSWER_HEADERS) {
    const value = response.headers.get(header);
    if (value !== null) headers.set(header, value);
  }
  return { status, headers, bytes };
}
