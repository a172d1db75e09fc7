// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { type MessageLike, msg } from "../model/message.ts";
import { reasonOf } from "../posix/reason.ts";
import { getWithBody } from "./get_with_body.ts";

/** A request to a server. */
export interface Outgoing {
  readonly method: string;
  readonly url: string;
  readonly headers: Headers;
  readonly body?: string | Uint8Array<ArrayBuffer> | undefined;
  /** Instead of `body`, which fetch would copy twice. Only a Transport sends it. */
  readonly stream?: ReadableStream<Uint8Array> | undefined;
  /** The time for the whole answer, in milliseconds. Undefined or Infinity for no limit. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal | undefined;
  /** The beginning of error messages: "Cannot GET /vms at unix:/run/virtxd/virtxd.sock". */
  readonly what: MessageLike;
}

/** A client certificate and its private key, as PEM. */
export interface ClientIdentity {
  readonly cert: string;
  readonly key: string;
}

/** How many idle connections to each server are kept, and for how long. */
const IDLE_CONNECTIONS = 8;
const IDLE_MS = 60_000;

/**
 * Sends HTTP requests over connections that are reused, with deadlines, and with VirtxErrors for failures.
 */
export class Transport implements Disposable {
  readonly #client: Deno.HttpClient;
  readonly #options: Deno.CreateHttpClientOptions;
  /** HTTP/2 takes nearly twice the CPU time for bulk data. */
  #bulk: Deno.HttpClient | undefined;
  readonly #socket: string | undefined;

  /**
   * @param o.socket unix socket for all requests. By default the URL says where the server is.
   * @param o.authorities certificates, as PEM, which are trusted as well
   * @param o.identity is presented to servers that ask for a certificate
   * @throws VirtxError invalid if the executable may not use the socket
   */
  constructor(
    { socket, authorities, identity }: {
      readonly socket?: string | undefined;
      readonly authorities?: string | undefined;
      readonly identity?: ClientIdentity | undefined;
    } = {},
  ) {
    this.#socket = socket;
    if (
      socket !== undefined && Deno.permissions.querySync({ name: "write", path: socket }).state !== "granted"
    ) {
      throw new VirtxError("invalid", msg`Cannot use the socket ${socket}: it has to be below /run/virtxd`);
    }
    this.#options = {
      poolMaxIdlePerHost: IDLE_CONNECTIONS,
      poolIdleTimeout: IDLE_MS,
      ...(authorities !== undefined && { caCerts: [authorities] }),
      ...identity,
      ...(socket !== undefined && { proxy: { transport: "unix", path: socket } }),
    };
    this.#client = Deno.createHttpClient(this.#options);
  }

  [Symbol.dispose](): void {
    this.#client.close();
    this.#bulk?.close();
  }

  /**
   * Sends a request and reads the answer, whatever its status. Does not follow redirects.
   * @throws VirtxError as {@link exchange}
   */
  async exchange<T>(request: Outgoing, read: (response: Response) => Promise<T>): Promise<T> {
    return await exchange(request, (signal) => this.#send(request, signal), read);
  }

  async #send({ method, url, headers, body, stream }: Outgoing, signal: AbortSignal): Promise<Response> {
    if (method === "GET" && body !== undefined) {
      return await getWithBody({ url, headers, signal, socket: this.#socket }, body);
    }
    return await fetch(url, {
      method,
      headers,
      signal,
      client: stream
        ? this.#bulk ??= Deno.createHttpClient({ ...this.#options, http2: false })
        : this.#client,
      redirect: "manual",
      body: stream ?? body ?? null,
    });
  }
}

/**
 * Sends a request and reads the answer within the request's time.
 * @param send returns the answer when its head has arrived. Its signal ends the request, also later.
 * @throws VirtxError unreachable if there is no complete answer; timeout; the errors of `read`. An abort by
 * the caller's signal throws the signal's reason.
 */
export async function exchange<T, Answer = Response>(
  { timeoutMs, signal, what }: Outgoing,
  send: (signal: AbortSignal) => Promise<Answer>,
  read: (response: Answer) => T | Promise<T>,
): Promise<T> {
  signal?.throwIfAborted();
  const ended = new AbortController();
  let late = false;
  const timer = timeoutMs === undefined || timeoutMs === Infinity ? undefined : setTimeout(() => {
    late = true;
    ended.abort();
  }, timeoutMs);
  const abort = () => ended.abort();
  signal?.addEventListener("abort", abort);
  try {
    return await read(await send(ended.signal));
  } catch (error) {
    signal?.throwIfAborted();
    if (late) {
      throw new VirtxError("timeout", msg`${what}: no answer within ${timeoutMs} ms`, { cause: error });
    }
    if (error instanceof VirtxError) throw error;
    throw new VirtxError("unreachable", msg`${what}: ${reasonOf(error)}`, { cause: error });
  } finally {
    // The command line sets no timer, and the first call of either function takes some milliseconds.
    if (timer !== undefined) clearTimeout(timer);
    signal?.removeEventListener("abort", abort);
  }
}
