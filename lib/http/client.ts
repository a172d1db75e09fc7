// SPDX-License-Identifier: GPL-2.0-or-later
import { toError } from "./answer_error.ts";
import { JSON_TYPE } from "./respond.ts";
import { type ClientIdentity, type Outgoing, Transport } from "./transport.ts";

/** The default for how long an answer may take. */
const TIMEOUT_MS = 30_000;

export interface ApiClientOptions {
  /** `http://host:port`, `https://host:port`, or `unix:/path/of/the/socket`. */
  readonly address: string;
  /** Certificates that are trusted as well, as PEM. */
  readonly authorities?: string | undefined;
  /** Is presented to servers that ask for a certificate. */
  readonly identity?: ClientIdentity | undefined;
  readonly timeoutMs?: number;
  /** Sent with every request. */
  readonly headers?: Readonly<Record<string, string>>;
}

export interface RequestOptions {
  readonly signal?: AbortSignal;
  /** Infinity for no limit. */
  readonly timeoutMs?: number;
  readonly headers?: Readonly<Record<string, string>>;
}

/** A successful answer. */
export interface Reply {
  readonly status: number;
  readonly headers: Headers;
  /** The JSON body, or undefined if there is none. It is not checked. */
  readonly body: unknown;
}

/** A client of the API, for the command line and for tests. */
export class ApiClient implements Disposable {
  readonly #o: ApiClientOptions;
  readonly #base: string;
  readonly #transport: Transport;

  constructor(options: ApiClientOptions) {
    this.#o = options;
    const socket = options.address.startsWith("unix:") ? options.address.slice("unix:".length) : undefined;
    this.#base = socket === undefined ? options.address.replace(/\/$/, "") : "http://localhost";
    this.#transport = new Transport({ socket, authorities: options.authorities, identity: options.identity });
  }

  [Symbol.dispose](): void {
    this.#transport[Symbol.dispose]();
  }

  /**
   * Sends a request with a JSON body, or with the stream that a function opens for each attempt.
   * @throws VirtxError the server's error; unreachable if there is no answer; timeout. An abort by the
   * caller's signal throws the signal's reason.
   */
  async request(method: string, path: string, body?: unknown, options: RequestOptions = {}): Promise<Reply> {
    const headers = new Headers({ ...this.#o.headers, ...options.headers });
    const stream: ReadableStream<Uint8Array> | undefined = typeof body === "function" ? body() : undefined;
    if (body !== undefined) headers.set("content-type", stream ? "application/octet-stream" : JSON_TYPE);
    const outgoing: Outgoing = {
      ...this.#outgoing(method, path, headers, options.signal),
      body: body === undefined || stream ? undefined : JSON.stringify(body),
      stream,
      timeoutMs: options.timeoutMs ?? this.#o.timeoutMs ?? TIMEOUT_MS,
    };
    return await this.#transport.exchange(outgoing, async (response) => {
      const { status, headers } = response;
      const text = await response.text();
      if (status >= 300 && status !== 304) throw toError(response, text);
      return { status, headers, body: text === "" ? undefined : JSON.parse(text) };
    });
  }

  /**
   * Reads a stream.
   * @param read gets the answer if it is a success
   * @throws as {@link request}, also if the answer breaks off; the errors of `read`
   */
  async follow<T>(
    path: string,
    read: (response: Response) => Promise<T>,
    options: Omit<RequestOptions, "timeoutMs"> = {},
  ): Promise<T> {
    const headers = new Headers({ ...this.#o.headers, ...options.headers });
    return await this.#transport.exchange(
      this.#outgoing("GET", path, headers, options.signal),
      async (response) => {
        if (!response.ok) throw toError(response, await response.text());
        return await read(response);
      },
    );
  }

  #outgoing(method: string, path: string, headers: Headers, signal: AbortSignal | undefined): Outgoing {
    const what = `Cannot ${method} ${path} at ${this.#o.address}`;
    return { method, url: this.#base + path, headers, signal, what };
  }
}
