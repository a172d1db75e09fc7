// SPDX-License-Identifier: GPL-2.0-or-later
import type { RightCheck } from "../../access/waiting_change.ts";
import type { ServerWebSocket } from "../../http/accepted_websocket.ts";
import { HEADERS } from "../../http/headers.ts";
import type { Principal, User } from "../../model/access/principal.ts";
import { isUuid } from "../../model/uuid.ts";
import type { ForwardedLogin } from "../../wire/principal.ts";

/** Why an operation should no longer be used. It stays for two releases: see api.md. */
export interface Deprecation {
  /** The day of the decision, as 2027-01-31. */
  readonly since: string;
  /** What to use instead, as a sentence. */
  readonly instead: string;
}

/** How a request controls its connection. */
export interface RequestsOfConnection {
  /** Marks the connection as busy until the promise settles. */
  busyUntil(ended: Promise<unknown>): void;
  /**
   * Closes the connection after this request, once the client has had time to read the answer. If another
   * request arrives on it before, it stays open.
   */
  hangUpSoon(): void;
  /** Closes the connection now. */
  hangUp(): void;
  /**
   * Closes the connection within a second after a condition has ceased to hold. That applies while it has
   * open requests, and until the result is disposed.
   */
  hangUpUnless(holds: () => boolean): Disposable;
  /** The number of bytes that have arrived on the connection, or undefined if unknown. */
  receivedBytes(): number | undefined;
  /** Whether the client is known to have closed the connection. */
  hasClientGone?(): boolean;
  /** Reports bytes that do not stay in memory, so that they do not count as a flood. */
  streamed?(bytes: number): void;
}

/** A WebSocket that opens when the answer is sent. */
export interface AcceptedUpgrade {
  readonly socket: ServerWebSocket;
  readonly response: Response;
}

/** The connection of a request, as the listener knows it. */
export interface Connection {
  /**
   * Whether the listener is bound to a loopback address, so that only browsers on this machine can be
   * hostile.
   */
  readonly loopback: boolean;
  /** Who sends the requests of this connection. Undefined if each request has to authenticate itself. */
  readonly principal: Principal | undefined;
  /** The fingerprint of the client's certificate, if it has a valid one of a `client-ca`, and its key. */
  readonly certificate?: string | undefined;
  /** The client's address, or undefined on a unix socket. */
  client(): string | undefined;
  /** Whether virtxd itself tries what the user may read. A refusal is then no attempt by the user. */
  readonly expectsRefusals?: boolean | undefined;
  /** Controls the connection. Undefined if the listener does not supervise it. */
  readonly held?: RequestsOfConnection | undefined;
  /** Accepts a WebSocket that the request asks for. Undefined if the runtime can do it. */
  readonly accept?: ((request: Request, protocol: string | undefined) => AcceptedUpgrade) | undefined;
}

/** Who sent a request. */
export interface Sender {
  /** Undefined if the request has no valid credentials. */
  readonly principal: Principal | undefined;
  /** Whether another host sent it. If the cluster is not secured, everybody counts as a host. */
  readonly fromHost: boolean;
  /** The number of this host's access list when the request arrived. */
  readonly listNumber?: number | undefined;
  /** What a forwarding host has checked. */
  readonly forwarded?: ForwardedLogin | undefined;
}

/** A stream that adapts to its user's rights, or that may end long before its connection. */
export interface OpenStream {
  /** Returns whether it may go on for the user as it is now. */
  follow(user: User): boolean;
  readonly ended: Promise<void>;
}

/**
 * A request and what is learned about it until it is answered. It is passed along as Hono's environment
 * (`c.env`), which is faster than Hono's variables.
 */
export interface Exchange extends Sender {
  readonly request: Request;
  readonly connection: Connection;
  /** The `X-Request-Id` of the request, or one made here. Logs, problem details and the answer contain it. */
  readonly id: string;
  /** Whether the client sent the id. */
  readonly isOwnId: boolean;
  readonly startedMs: number;
  /** The operation of protocol.md §1, once the path is known. */
  operation: string | undefined;
  /** The summary of that operation. */
  summary: string | undefined;
  /** What the request is about, if its path has no UUID. For the audit trail. */
  target: string | undefined;
  /** What else the audit trail says about it. */
  note?: string;
  /** The deleted VM that it is about, which only its handler can name. */
  subject?: { readonly vm: string; readonly name: string } | undefined;
  /** The object that it has changed, for the audit trail. Undefined stands for a missing one. */
  edit?: { readonly before: unknown; readonly after: unknown; readonly vm?: string };
  /** Set by the first host; see {@link backupQuotaOf}. */
  backupQuotaMiB?: number;
  /** Set by the first host; see {@link newVmOf}. */
  newVm?: string;
  /** Set for a change whose user has a login; see waiting_change.ts. */
  checkRight?: RightCheck | undefined;
  /** The handler of a stream may set it; see Rights. */
  stream?: OpenStream;
  /** Whether the request changes nothing. */
  readsOnly: boolean;
  /** Whether the answer only ends when the client disconnects. */
  streams: boolean;
  /** The name of the host that the request was forwarded to. */
  forwardedTo: string | undefined;
  /** The id of the operation that the request began. */
  tracked: string | undefined;
  /** Why the request failed. */
  failure: Error | undefined;
  /** Set if the operation should no longer be used. */
  deprecation: Deprecation | undefined;
}

/** Whether the sender's token has a limit of vCPUs or memory. Only the first host knows its scope. */
export function hasQuota(exchange: Exchange): boolean {
  const { principal } = exchange;
  const limits = principal?.kind === "user" ? principal.scope?.limits : undefined;
  return (limits?.vcpus ?? limits?.memory) !== undefined || hostHeader(exchange, HEADERS.quota) !== null;
}

/** Likewise, whether the sender may only use the bridges that were granted. */
export function hasGrant(exchange: Exchange): boolean {
  const { principal } = exchange;
  return principal?.kind === "user" && principal.scope?.networks !== undefined ||
    hostHeader(exchange, HEADERS.grant) !== null;
}

/** Likewise, the MiB that the requested backup may take. Undefined if it counts towards no quota. */
export function backupQuotaOf(exchange: Exchange): number | undefined {
  const forwarded = hostHeader(exchange, HEADERS.backupQuota);
  return exchange.backupQuotaMiB ?? (forwarded === null ? undefined : Number(forwarded) || 0);
}

/** Likewise, the UUID for a new VM, so that its quota does not count both the VM and its claim. */
export function newVmOf(exchange: Exchange): string | undefined {
  const uuid = exchange.newVm ?? hostHeader(exchange, HEADERS.newVm) ?? "";
  return isUuid(uuid) ? uuid : undefined;
}

/** Returns a header that only other hosts may set. Null if the request comes from anybody else. */
export function hostHeader({ request, fromHost }: Exchange, name: string): string | null {
  return fromHost ? request.headers.get(name) : null;
}
