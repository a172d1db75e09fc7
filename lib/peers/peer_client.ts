// SPDX-License-Identifier: GPL-2.0-or-later
import type { Peer } from "../cluster/members/ports.ts";
import { tooOldReason } from "../cluster/members/version_gate.ts";
import { readError } from "../http/answer_error.ts";
import { HEADERS } from "../http/headers.ts";
import { readBytes } from "../http/read_bytes.ts";
import { BYTES_TYPE, JSON_TYPE } from "../http/respond.ts";
import { SocketStream } from "../http/socket_stream.ts";
import { Transport } from "../http/transport.ts";
import { WebSocketClient, type WebSocketOptions } from "../http/websocket_client.ts";
import { VirtxError } from "../model/error.ts";
import { type MessageLike, msg } from "../model/message.ts";
import type { CurrentCredentials } from "../pki/current_credentials.ts";
import { formatAddress } from "../std/address.ts";
import { PeerClocks } from "./arrival.ts";
import { SecureChannel } from "./secure_channel.ts";

/** The default for how long an answer may take. */
const TIMEOUT_MS = 30_000;
/** The default for the longest JSON answer, in bytes. */
const JSON_MAX_BYTES = 1024 * 1024;

/** Every host answers this path, those of the prototype with 404. */
export const PROBE_PATH = "/healthz";
/** How long a host may take to send its time. */
const CLOCK_MS = 3_000;

/** A request to another host. */
export interface PeerRequest {
  /** GET by default. */
  readonly method?: string;
  /** Path and query. */
  readonly path: string;
  /** Headers in addition to those that all requests between hosts have. */
  readonly headers?: Headers | Readonly<Record<string, string>>;
  /** JSON, unless it `isBinary`. */
  readonly body?: string | Uint8Array<ArrayBuffer> | undefined;
  readonly isBinary?: boolean;
  /** The time for the whole answer, in milliseconds; 30 s by default. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal | undefined;
  /** The beginning of error messages. By default "Cannot ask host … for …". */
  readonly what?: MessageLike;
}

/** The URL of a peer's API for people and programs, without a slash at its end. */
export function peerUrl({ address, port, hostPort }: Peer): string {
  return `${hostPort === undefined ? "http" : "https"}://${formatAddress({ hostname: address, port })}`;
}

/** The beginning of error messages about a request. */
export function cannotAsk(host: Pick<Peer, "name" | "address"> | string, path: string): string {
  const name = typeof host === "string" ? host : `"${host.name}" (${host.address})`;
  return `Cannot ask host ${name} for ${path}`;
}

/** Where a peer gets the requests of this host, and how. */
interface Route {
  /** Without a slash at its end. */
  readonly url: string;
  readonly exchange: Transport["exchange"];
  readonly connectTo: WebSocketOptions["to"];
}

/**
 * Sends requests to other hosts. Only this class knows how they are reached, and the headers of all requests
 * between hosts. A change that arrives too late is not carried out: see {@link PeerClocks}.
 */
export class PeerClient implements Disposable {
  readonly #transport = new Transport();
  readonly #channel: SecureChannel | undefined;
  readonly #clocks: PeerClocks;

  /** @param o.credentials of this host. Without them it is not secured, and neither are its requests. */
  constructor(
    o: { readonly credentials?: CurrentCredentials | undefined; readonly clocks?: PeerClocks } = {},
  ) {
    this.#channel = o.credentials && new SecureChannel(o.credentials);
    this.#clocks = o.clocks ?? new PeerClocks();
  }

  [Symbol.dispose](): void {
    this.#transport[Symbol.dispose]();
    this.#channel?.[Symbol.dispose]();
  }

  /**
   * Sends a request and reads the answer, whatever its status.
   * @throws VirtxError unreachable, timeout; the errors of `read`. An abort by the signal throws the signal's
   * reason.
   */
  async exchange<T>(peer: Peer, request: PeerRequest, read: (response: Response) => Promise<T>): Promise<T> {
    const { method = "GET", path, body, timeoutMs = TIMEOUT_MS, signal } = request;
    const what = request.what ?? cannotAsk(peer, path);
    const { url, exchange } = this.#routeTo(peer, what);
    signal?.throwIfAborted();
    if (method !== "GET" && !this.#clocks.knows(url)) await this.#learnClock(peer, signal);
    const headers = headersOf(request);
    headers.set(HEADERS.arriveBy, this.#clocks.arriveBy(url));
    if (body !== undefined) headers.set("content-type", request.isBinary ? BYTES_TYPE : JSON_TYPE);
    return await exchange(
      { method, url: url + path, headers, body, timeoutMs, signal, what },
      async (response) => {
        this.#clocks.learn(url, response.headers);
        return await read(response);
      },
    );
  }

  /**
   * Sends a request and reads the answer if it is a success.
   * @throws VirtxError as {@link exchange}, and the errors that the host answers with
   */
  async ask<T>(peer: Peer, request: PeerRequest, read: (response: Response) => Promise<T>): Promise<T> {
    return await this.exchange(peer, request, async (response) => {
      if (!response.ok) throw await readError(response);
      return await read(response);
    });
  }

  /**
   * Gets JSON, which is not checked. Undefined if the answer has no body.
   * @throws VirtxError as {@link ask}; invalid if the answer is too long or not JSON
   */
  async askJson(peer: Peer, request: PeerRequest, maxBytes: number = JSON_MAX_BYTES): Promise<unknown> {
    const what = request.what ?? cannotAsk(peer, request.path);
    return await this.ask(peer, request, async ({ body }) => {
      const bytes = await readBytes(body, maxBytes, () => {
        throw new VirtxError("invalid", msg`${what}: the answer is longer than ${maxBytes} bytes`);
      });
      if (bytes.byteLength === 0) return undefined;
      try {
        return JSON.parse(new TextDecoder().decode(bytes));
      } catch (cause) {
        throw new VirtxError("invalid", msg`${what}: the answer is not JSON`, { cause });
      }
    });
  }

  /**
   * Opens a WebSocket with that sub-protocol. Returns the host's answer if it refuses.
   * @throws VirtxError as {@link exchange}
   */
  async openWebSocket(
    peer: Peer,
    protocol: string,
    request: PeerRequest,
  ): Promise<WebSocketClient | Response> {
    const { path, timeoutMs = TIMEOUT_MS, signal } = request;
    const what = request.what ?? cannotAsk(peer, path);
    const { url, connectTo } = this.#routeTo(peer, what);
    return await WebSocketClient.open({
      to: connectTo,
      path,
      authority: new URL(url).host,
      protocol,
      headers: headersOf(request),
      timeoutMs,
      signal,
      what,
    });
  }

  /**
   * A secured host talks to secured hosts only, and the others to the others.
   * @throws VirtxError unreachable
   */
  #routeTo(peer: Peer, what: MessageLike): Route {
    const { address, port, hostPort } = peer;
    const channel = this.#channel;
    if (peer.isTooOld) throw new VirtxError("unreachable", msg`${what}: ${tooOldReason(peer)}`);
    if (channel === undefined && hostPort === undefined) {
      return {
        url: peerUrl(peer),
        exchange: (request, read) => this.#transport.exchange(request, read),
        connectTo: { hostname: address, port },
      };
    }
    if (channel === undefined) {
      throw new VirtxError(
        "unreachable",
        msg`${what}: it is secured, and this host is not; run virtxd join here`,
      );
    }
    if (hostPort === undefined) {
      throw new VirtxError("unreachable", msg`${what}: it is not secured; run virtxd join there`);
    }
    const secured = { ...peer, hostPort };
    return {
      url: `https://${formatAddress({ hostname: address, port: hostPort })}`,
      exchange: (request, read) => channel.exchange(secured, request, read),
      connectTo: () => new SocketStream(channel.open(secured)),
    };
  }

  /** Asks a host for its time. If it does not answer, the request that follows reports the error. */
  async #learnClock(peer: Peer, signal: AbortSignal | undefined): Promise<void> {
    const request = { path: PROBE_PATH, timeoutMs: CLOCK_MS, signal };
    try {
      await this.exchange(peer, request, async ({ body }) => await body?.cancel());
    } catch (error) {
      if (!(error instanceof VirtxError)) throw error;
    }
  }
}

function headersOf(request: PeerRequest): Headers {
  const headers = new Headers(request.headers);
  headers.set(HEADERS.loop, "1");
  headers.set(HEADERS.identities, "1");
  return headers;
}
