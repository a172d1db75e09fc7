// SPDX-License-Identifier: GPL-2.0-or-later
import type { TLSSocket } from "node:tls";
import { readError } from "../../../../http/answer_error.ts";
import { httpsRequest, sendRequest } from "../../../../http/node_messages.ts";
import { readBytes } from "../../../../http/read_bytes.ts";
import { BYTES_TYPE, JSON_TYPE } from "../../../../http/respond.ts";
import { exchange } from "../../../../http/transport.ts";
import { type ErrorCode, errorMessage, isAway, VirtxError } from "../../../../model/error.ts";
import { connectorTo } from "../../../../peers/other_clusters.ts";
import { ReadPool } from "../../../../peers/secure_channel.ts";
import { parseIfJson } from "../../../../std/json.ts";
import { parse } from "../../../../wire/check.ts";
import type * as z from "../../../../wire/zod.ts";
import { type Delivery, FAST_RATE, LineSpeed } from "../../model/line_speed.ts";
import {
  BITRATE_HEADER,
  COMPRESSED,
  CREDENTIAL_HEADER,
  Done,
  PAUSE_HEADER,
  REQUEST_HEADER,
  RequestProgress,
} from "../../schema/protocol.ts";
import { STALL_MS, untilStalled } from "./stall.ts";
import { Throttle } from "./throttle.ts";
import { Message, msg } from "../../../../model/message.ts";

/** The commands that a remote suggests to the cluster that has called it. */
const FOR_THE_CALLER = /^virtx (vm replicate --keep 0|remote update --address|replica sync)$/;
const ANSWER_MAX_BYTES = 4 << 20;
const DEFAULT_TIMEOUT_MS = 600_000;
const PROBE_MS = 10_000;
/** A request with less time cannot wait to find out that a NAT has forgotten an idle connection. */
const OWN_CONNECTION_MS = 2 * STALL_MS;
/** How many connections a request gets while the remote does not answer on others either. */
const SILENT_ATTEMPTS = 2;

export interface LinkTarget {
  readonly name: string;
  readonly address: string;
  /** The only CAs that are trusted, as PEM. */
  readonly authorities: string;
  readonly credential?: string;
  /** The present limit for all hosts together, in bit/s, or 0. */
  readonly bitrate?: () => number;
}

export interface CallOptions {
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal | undefined;
  readonly headers?: Readonly<Record<string, string>>;
}

/** What a request carries. */
export interface Payload {
  readonly content: Uint8Array;
  readonly isCompressed: boolean;
  readonly originalBytes: number;
  readonly compressionMs: number;
}

/**
 * Requests to another cluster. Nothing is sent before the other end has proved to be one of its hosts. The
 * address need not be in the certificate, so there may be NAT between the sites.
 */
export class Link implements Disposable {
  readonly target: LinkTarget;
  readonly #open: () => TLSSocket;
  readonly #throttle = new Throttle();
  readonly #speed = new LineSpeed();
  readonly #pool: ReadPool;
  /** As of the remote's last answer. 0.4.0 does neither. */
  #recognisesRepeats: boolean | undefined;
  #decompresses = false;

  constructor(target: LinkTarget) {
    this.target = target;
    this.#open = connectorTo(target.address, target.authorities);
    this.#pool = new ReadPool(this.#open);
  }

  /** Requests that are under way may finish. */
  [Symbol.dispose](): void {
    this.#pool.retire();
  }

  /** Whether data should be compressed now. */
  get compresses(): boolean {
    const isLimited = this.#bitrate > 0 && this.#bitrate / 8_000 <= FAST_RATE;
    return this.#decompresses && (isLimited || !this.#speed.isFast);
  }

  /** A request goes out at the line's full speed, so under a limit it has a quarter of a second's data. */
  get burstBytes(): number {
    return this.#bitrate / 8 / 4 || Infinity;
  }

  get #bitrate(): number {
    return this.target.bitrate?.() ?? 0;
  }

  /** Posts data within the remote's bandwidth limit. @throws as {@link call} */
  async upload(
    path: string,
    { content, isCompressed, compressionMs }: Payload,
    signal: AbortSignal,
  ): Promise<Delivery> {
    const bitrate = this.#bitrate;
    if (bitrate > 0) await this.#throttle.admit(content.length, bitrate, signal);
    const headers = {
      [BITRATE_HEADER]: String(bitrate),
      ...isCompressed && { "content-encoding": COMPRESSED },
    };
    const began = performance.now();
    await this.call(path, content, Done, { signal, headers });
    const delivery = { bytes: content.length, ms: performance.now() - began, compressionMs };
    this.#speed.record(delivery, performance.now());
    return delivery;
  }

  /**
   * Posts JSON or bytes, and repeats that on a new connection if it stalls.
   * @param path below /replication
   * @throws VirtxError unreachable, timeout, unavailable: there is no usable answer; conflict, no_space
   */
  async call<Answer extends z.ZodType>(
    path: string,
    content: object,
    schema: Answer,
    { timeoutMs = DEFAULT_TIMEOUT_MS, signal, headers: given }: CallOptions = {},
  ): Promise<z.output<Answer>> {
    const id = crypto.randomUUID();
    const headers = { ...given, [REQUEST_HEADER]: id };
    const deadline = performance.now() + timeoutMs;
    for (let silences = 0; silences < SILENT_ATTEMPTS && performance.now() < deadline;) {
      signal?.throwIfAborted();
      const attempt = new AbortController();
      const abort = (): void => attempt.abort(signal?.reason);
      signal?.addEventListener("abort", abort);
      try {
        const options = {
          timeoutMs: Math.ceil(deadline - performance.now()),
          signal: attempt.signal,
          headers,
        };
        const answering = this.#post(path, content, schema, options);
        if (timeoutMs <= OWN_CONNECTION_MS) return await answering;
        const outcome = await Promise.race([
          answering.then((answer) => ({ answer })),
          untilStalled(() => this.#probe(id, attempt.signal), attempt.signal).then((isReachable) => ({
            isReachable,
          })),
        ]);
        if ("answer" in outcome) return outcome.answer;
        silences = outcome.isReachable ? 0 : silences + 1;
        this.#pool.closeIdle();
      } finally {
        signal?.removeEventListener("abort", abort);
        attempt.abort();
      }
    }
    throw new VirtxError("timeout", `${this.#silence}: new connections make no progress either`);
  }

  get #silence(): string {
    return `remote "${this.target.name}" does not answer at ${this.target.address}`;
  }

  /** For how long a request has been idle at the remote. One that would run it twice counts as busy. */
  async #probe(id: string, signal: AbortSignal): Promise<number | undefined> {
    if (this.#recognisesRepeats === false) return 0;
    try {
      return (await this.#post(`/requests/${id}`, {}, RequestProgress, { timeoutMs: PROBE_MS, signal }))
        .idleMs;
    } catch (error) {
      if (this.#recognisesRepeats) throw error;
      return 0;
    }
  }

  async #post<Answer extends z.ZodType>(
    path: string,
    content: object,
    schema: Answer,
    { timeoutMs, signal, headers: given }: CallOptions & { readonly timeoutMs: number },
  ): Promise<z.output<Answer>> {
    const { name, address, credential } = this.target;
    const url = `https://${address}/replication${path}`;
    const body = content instanceof Uint8Array ? content : JSON.stringify(content);
    const headers = {
      ...given,
      "content-type": typeof body === "string" ? JSON_TYPE : BYTES_TYPE,
      ...credential && { [CREDENTIAL_HEADER]: credential },
    };
    const connection = timeoutMs <= OWN_CONNECTION_MS
      ? { createConnection: this.#open }
      : { agent: this.#pool.agent };
    const send = async (ended: AbortSignal): Promise<Response> => {
      const request = httpsRequest(url, { method: "POST", headers, ...connection });
      try {
        return await sendRequest(request, body, ended);
      } catch (error) {
        // The server may have closed an idle connection.
        if (ended.aborted || !this.#pool.isReused(request)) throw error;
        return await send(ended);
      }
    };
    signal?.throwIfAborted();
    const outgoing = { method: "POST", url, headers: new Headers(), timeoutMs, signal, what: this.#silence };
    return await exchange(outgoing, send, async (response) => {
      if (!response.ok) throw refusalOf(name, await readError(response));
      this.#recognisesRepeats = response.headers.has(REQUEST_HEADER);
      this.#decompresses = response.headers.get("accept-encoding")?.includes(COMPRESSED) ?? false;
      this.#throttle.owe(Math.min(DEFAULT_TIMEOUT_MS, Number(response.headers.get(PAUSE_HEADER))));
      const bytes = await readBytes(response.body, ANSWER_MAX_BYTES, () => {
        throw new VirtxError("unreachable", `the answer of remote "${name}" is too long`);
      });
      try {
        return parse(schema, parseIfJson(bytes), "its answer");
      } catch (cause) {
        throw new VirtxError("unreachable", `remote "${name}": ${errorMessage(cause)}`, { cause });
      }
    });
  }
}

/** The remote's codes are about its own cluster. Passed on, its 401 would end the session of a user here. */
function refusalOf(name: string, error: VirtxError): VirtxError {
  const isSilent = ["unauthenticated", "denied", "internal", "not_found"].includes(error.kind);
  const code: ErrorCode = isSilent
    ? "unreachable"
    : isAway(error)
    ? "unavailable"
    : error.code === "no_space"
    ? "no_space"
    : "conflict";
  const issues = error.issues.map(({ field, message }) => `; ${field} ${message}`).join("");
  return new VirtxError(code, msg`remote "${name}": ${fromRemote(error.detail)}${issues}`.truncated(1_000));
}

/**
 * A remote's message, as this cluster may use it. Its commands are for the remote, unless they are meant for
 * its caller. It vouches for nothing, since the remote does not know who may read it here.
 */
export function fromRemote({ text, commands }: Message): Message {
  const here = commands.flatMap(({ index, text, args }) =>
    !FOR_THE_CALLER.test(text)
      ? { index, text, args, scope: "remote" }
      // A control must do what the text says.
      : text === ["virtx", ...args].join(" ")
      ? { index, text, args }
      : []
  );
  return new Message(text, { subjects: [], commands: here, complete: false });
}
