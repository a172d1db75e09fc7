// SPDX-License-Identifier: GPL-2.0-or-later
import type { Peer } from "../../cluster/members/ports.ts";
import { toError } from "../../http/answer_error.ts";
import { BodyBudget } from "../../http/body_budget.ts";
import { HttpError } from "../../http/problem.ts";
import type { WebSocketClient } from "../../http/websocket_client.ts";
import { VirtxError } from "../../model/error.ts";
import { type MessageLike, msg, safe } from "../../model/message.ts";
import { newIdOfHost } from "../../model/cluster/host_id.ts";
import { maySee } from "../../model/access/principal.ts";
import { inBackground } from "../../std/background.ts";
import type { Exchange } from "./exchange.ts";
import { fieldBeyondPrototype } from "../../model/definition/beyond_prototype.ts";
import { requestWithoutIds } from "../../model/definition/identity.ts";
import { isSameData, parseIfJson } from "../../std/json.ts";
import { ForwardTargets, type ForwardTargetsOptions } from "./forward_target.ts";
import { type ForwardedAnswer, forwardedHeaders, readForwardedAnswer } from "./forwarded_messages.ts";
import { purposeOf, UUID_IN_PATH } from "./purpose.ts";
import { formatAddress } from "../../std/address.ts";

/** How long all answers of other hosts that are being read may be together, in bytes. */
const ANSWERS_MAX_BYTES = 128 * 1024 * 1024;

/** How long another host may take to answer: `storage` is for requests that may write whole disks. */
export type TimeoutClass = "read" | "change" | "storage";

export interface ForwarderOptions extends ForwardTargetsOptions {
  readonly timeoutsMs: Readonly<Record<TimeoutClass, number>>;
}

/** A request for another host. */
export interface ForwardedRequest {
  readonly exchange: Exchange;
  /** The body as it arrived, or empty if there is none. */
  readonly bytes: Uint8Array<ArrayBuffer>;
  readonly timeoutClass: TimeoutClass;
  /** Whether it is carried out as an operation that can be looked up. */
  readonly tracked: boolean;
}

/** A WebSocket that another host has accepted. */
export interface ForwardedSocket {
  readonly socket: WebSocketClient;
  /** The host's name. */
  readonly host: string;
}

/** Forwards requests to other hosts (protocol.md §1): each to one host, once. */
export class Forwarder {
  readonly #o: ForwarderOptions;
  readonly #targets: ForwardTargets;
  readonly #budget = new BodyBudget({
    totalBytes: ANSWERS_MAX_BYTES,
    slowMs: Infinity,
    what: "the other host's answer",
  });

  constructor(options: ForwarderOptions) {
    this.#o = options;
    this.#targets = new ForwardTargets(options);
  }

  /**
   * Has another host answer. A read is cancelled when its client goes away, a change is not.
   * @throws VirtxError host_unavailable if the host is not active, or fails before it answers; unreachable;
   * timeout; denied if the user may see nothing of the host
   */
  async send(uuid: string, asked: ForwardedRequest): Promise<ForwardedAnswer> {
    const { exchange, timeoutClass, tracked } = asked;
    requireVisible(exchange, uuid);
    const what = purposeOf(exchange, this.#o.inventory);
    const { peer, client } = this.#targets.require(uuid, what, exchange.principal);
    const request = peer.prototype ? withoutIds(asked) : asked;
    const { bytes } = request;
    if (peer.prototype) requireKnownToPrototype(request, peer, what);
    const { pathname, search } = new URL(exchange.request.url);
    // the prototype knows no other spelling
    const path = pathname.replace(UUID_IN_PATH, (uuid) => uuid.toLowerCase());
    exchange.forwardedTo = peer.name;
    // The prototype wants a body with each request, `null` if there is nothing to say.
    const none = peer.prototype ? "null" : undefined;
    const operation = tracked ? newIdOfHost(uuid) : undefined;
    using active = this.#targets.whileActive(peer, what, { isChange: !exchange.readsOnly });
    const { signal } = active;
    try {
      return await client.exchange(
        peer,
        {
          method: exchange.request.method,
          path: path + search,
          headers: forwardedHeaders(exchange, operation),
          body: bytes.byteLength > 0 ? bytes : none,
          timeoutMs: this.#o.timeoutsMs[timeoutClass],
          signal: exchange.readsOnly ? AbortSignal.any([signal, exchange.request.signal]) : signal,
          what: msg`Cannot ${what}: ${described(peer)}`,
        },
        (response) => readForwardedAnswer(response, peer, this.#budget),
      );
    } catch (error) {
      // The operation may have begun there. Its id is how the client can find out.
      exchange.tracked = operation;
      if (error instanceof VirtxError) throw error;
      throw new HttpError("client_gone", "The client disconnected before the other host answered");
    }
  }

  /**
   * Opens the WebSocket that a request is for at another host. Returns the host's answer if it refuses. The
   * WebSocket ends when the host fails.
   * @throws VirtxError as {@link send}
   */
  async connect(
    uuid: string,
    exchange: Exchange,
    protocol: string,
  ): Promise<ForwardedSocket | ForwardedAnswer> {
    requireVisible(exchange, uuid);
    const what = purposeOf(exchange, this.#o.inventory);
    const { peer, client } = this.#targets.require(uuid, what, exchange.principal);
    const { pathname, search } = new URL(exchange.request.url);
    exchange.forwardedTo = peer.name;
    using held = new DisposableStack();
    const { signal } = held.use(this.#targets.whileActive(peer, what, { isChange: false }));
    const answer = await client.openWebSocket(peer, protocol, {
      path: pathname + search,
      headers: forwardedHeaders(exchange),
      timeoutMs: this.#o.timeoutsMs.read,
      signal,
      what: msg`Cannot ${what}: ${described(peer)}`,
    });
    if (answer instanceof Response) return await readForwardedAnswer(answer, peer, this.#budget);
    const active = held.move();
    signal.addEventListener("abort", () => answer.abandon("the host failed"), { once: true });
    inBackground(answer.ended.then(() => active.dispose()));
    return { socket: answer, host: peer.name };
  }

  /**
   * Gets JSON from a path of another host's API. It is not checked.
   * @param body JSON to send by POST
   * @throws VirtxError as {@link send}, and the errors that the host answers with
   */
  async read(
    uuid: string,
    path: string,
    timeoutMs: number,
    signal: AbortSignal,
    body?: string,
  ): Promise<unknown> {
    const { peer, client } = this.#targets.require(uuid, msg`ask for what it knows`);
    const request = {
      method: body === undefined ? "GET" : "POST",
      path,
      body,
      timeoutMs,
      signal,
      what: `Cannot ask ${String(described(peer))}`,
    };
    return await client.exchange(peer, request, async (response) => {
      const { status, bytes } = await readForwardedAnswer(response, peer, this.#budget);
      const text = new TextDecoder().decode(bytes);
      if (status >= 400) throw toError(response, text);
      return JSON.parse(text);
    });
  }

  /** Waits until this host knows what another one has just changed, so that the client can read it here. */
  async seeChangeAt(uuid: string): Promise<void> {
    await this.#o.others?.cluster.catchUp(uuid);
  }
}

/**
 * Checks that the user may see something of the host. Its VM can have moved there since the request was
 * checked.
 * @throws VirtxError denied
 */
function requireVisible({ principal }: Pick<Exchange, "principal">, host: string): void {
  if (maySee(principal, host)) return;
  throw new VirtxError("denied", msg`This is not allowed: your token is not for host ${host}`);
}

function withoutIds(request: ForwardedRequest): ForwardedRequest {
  const body = parseIfJson(new TextDecoder().decode(request.bytes));
  const plain = requestWithoutIds(body);
  return isSameData(plain, body)
    ? request
    : { ...request, bytes: new TextEncoder().encode(JSON.stringify(plain)) };
}

/**
 * The prototype would ignore what it does not know, and carry the request out.
 * @throws VirtxError prototype_host
 */
function requireKnownToPrototype(
  { exchange, bytes }: ForwardedRequest,
  { name }: Peer,
  what: MessageLike,
): void {
  const { url, headers } = exchange.request;
  const field = fieldBeyondPrototype(parseIfJson(new TextDecoder().decode(bytes)));
  if (field !== undefined) {
    const why = msg`host "${name}" runs openSUSE/virtx, which does not know "${safe(field)}"`;
    throw new VirtxError("prototype_host", msg`Cannot ${what}: ${why}`);
  }
  if (new URL(url).searchParams.get("dry_run") === "true") {
    const why = msg`Cannot ask host "${name}" what it would do: it runs openSUSE/virtx`;
    throw new VirtxError("prototype_host", why);
  }
  if (headers.has("if-match")) {
    const why = msg`host "${name}" runs openSUSE/virtx, which ignores If-Match`;
    throw new VirtxError("prototype_host", msg`Cannot ${what}: ${why}`);
  }
}

function described({ name, address, port }: Peer): MessageLike {
  return msg`host "${name}" (${safe(formatAddress({ hostname: address, port }))})`;
}
