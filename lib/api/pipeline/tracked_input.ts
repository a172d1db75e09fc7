// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import type * as z from "zod";
import type { RightCheck } from "../../access/waiting_change.ts";
import { HEADERS } from "../../http/headers.ts";
import { type Preference, readIdempotencyKey, readPreference } from "../../http/preferences.ts";
import type { Principal } from "../../model/access/principal.ts";
import type { EditGuard } from "../../model/dry_run.ts";
import type { Consent } from "../../vm/interfaces/use_cases.ts";
import type { Precondition } from "../../vm/local/definition_tag.ts";
import { actionOf } from "./action.ts";
import { backupQuotaOf, hasGrant, hasQuota, hostHeader, newVmOf } from "./exchange.ts";
import { editGuard, type GuardedKind, readIfMatch } from "./if_match.ts";
import type { Input } from "./operation.ts";
import type { Described } from "./purpose.ts";

/** What Tracking needs to know of a request. */
export interface Ticket extends Described {
  /** The operationId. */
  readonly op: string;
  readonly action?: string | undefined;
  /** The id that a forwarding host has chosen for the operation. */
  readonly wantedId: string | undefined;
  /** The UUID under which a quota counts the VM that it creates. */
  readonly newVm?: string | undefined;
  readonly preference: Preference;
  readonly checkRight?: RightCheck | undefined;
  readonly idempotency: { readonly key: string; readonly fingerprint: string } | undefined;
  /** Puts the id of the operation into the answer. */
  readonly begun: (id: string) => void;
}

/**
 * What the handler of a tracked operation gets. Its work outlives the answer, after which the runtime closes
 * the request. So it has only parsed values, and no way to the request.
 */
export interface TrackedInput<Query extends z.ZodObject, Body extends z.ZodType>
  extends Omit<Input<Query, Body>, "request" | "exchange" | "bytes"> {
  readonly principal: Principal | undefined;
  /** Whether that token has a limit of vCPUs or memory. */
  readonly hasQuota: boolean;
  /** Whether it may only use the bridges that were granted. */
  readonly hasGrant: boolean;
  readonly backupQuotaMiB: number | undefined;
  /** The address of the client, or undefined on a unix socket. */
  readonly client: string | undefined;
  /** From If-Match. */
  readonly precondition: Precondition;
  readonly consent: Consent;
  /** For a change of an object other than the VM's definition. */
  readonly guardOf: (kind: GuardedKind) => EditGuard;
  readonly ticket: Ticket;
}

/** Reads all that an operation needs from its request. @throws VirtxError invalid */
export function detached<Query extends z.ZodObject, Body extends z.ZodType>(
  { request, exchange, bytes, ...parsed }: Input<Query, Body>,
): TrackedInput<Query, Body> {
  const { headers, url } = request;
  const isForwarded = hostHeader(exchange, HEADERS.loop) !== null;
  const precondition = readIfMatch(headers);
  const preference = readPreference(headers);
  return {
    ...parsed,
    principal: exchange.principal,
    hasQuota: hasQuota(exchange),
    hasGrant: hasGrant(exchange),
    backupQuotaMiB: backupQuotaOf(exchange),
    client: exchange.connection.client(),
    precondition,
    consent: consentOf(preference, headers),
    guardOf: (kind) => editGuard(kind, precondition, exchange),
    ticket: {
      op: exchange.operation ?? "",
      action: actionOf(exchange.operation, parsed.body),
      summary: exchange.summary,
      request: { url },
      wantedId: (isForwarded ? hostHeader(exchange, HEADERS.operation) : null) ?? undefined,
      newVm: newVmOf(exchange),
      preference,
      checkRight: exchange.checkRight,
      idempotency: idempotencyOf({ request, exchange, bytes }),
      begun: (id) => void (exchange.tracked = id),
    },
  };
}

/** The losses that a request accepts. */
export function consentOf({ acceptsLosses }: Preference, headers: Headers): Consent {
  if (acceptsLosses) return "all";
  // An ETag shows that the caller has read the present definition. "*" does not.
  return headers.get("if-match")?.includes('"') ? "removals" : "none";
}

/** What a repetition of a change has in common with it. @throws VirtxError invalid */
export function idempotencyOf(
  { request, exchange, bytes }: Pick<Input<z.ZodObject, z.ZodType>, "request" | "exchange" | "bytes">,
): Ticket["idempotency"] {
  const { headers, method, url } = request;
  const key = exchange.readsOnly ? undefined : readIdempotencyKey(headers);
  return key === undefined ? undefined : { key, fingerprint: fingerprintOf(method, url, bytes) };
}

function fingerprintOf(method: string, url: string, body: Uint8Array): string {
  const { pathname, search } = new URL(url);
  return createHash("sha256").update(`${method} ${pathname}${search}\n`).update(body).digest("hex");
}
