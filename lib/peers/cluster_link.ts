// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Requests to another cluster, for replication and vaults alike. Their protocols differ, since trust runs in
 * opposite directions, but the line is the same: it may be slow, and a NAT may forget a connection silently.
 * incoming_requests.ts is the other end.
 */
import type { IncomingMessage } from "node:http";
import type { TLSSocket } from "node:tls";
import { readError } from "../http/answer_error.ts";
import { headersOf, httpsRequest, sendForAnswer, toResponse } from "../http/node_messages.ts";
import { BYTES_TYPE, JSON_TYPE } from "../http/respond.ts";
import { exchange } from "../http/transport.ts";
import { isTooOld } from "../model/cluster/previous_release.ts";
import { errorMessage, VirtxError } from "../model/error.ts";
import { type MessageLike, msg } from "../model/message.ts";
import { ByteBuffer } from "../std/bytes.ts";
import { parseIfJson } from "../std/json.ts";
import { parse } from "../wire/check.ts";
import * as z from "../wire/zod.ts";
import { REQUEST_HEADER, RequestProgress } from "./incoming_requests.ts";
import { connectorTo, tooOldError } from "./other_clusters.ts";
import { ReadPool } from "./secure_channel.ts";
import { STALL_MS, untilStalled } from "./stall.ts";

const PROBE = { timeoutMs: 10_000, maxBytes: 1_024 };
const HEALTH = { timeoutMs: 30_000, maxBytes: 1_024 };
/** A request with less time cannot wait to find out that a NAT has forgotten an idle connection. */
const OWN_CONNECTION_MS = 2 * STALL_MS;
/** How many connections a request gets while the other end does not answer on others either. */
const SILENT_ATTEMPTS = 2;

const Health = z.object({ version: z.string() });

/** What differs between the protocols. */
export interface LinkProtocol {
  readonly address: string;
  /** The only CAs that are trusted, as PEM. */
  readonly authorities: string;
  /** The path below which its routes are. One of them is `/requests/{uuid}`. */
  readonly root: string;
  /** For every request: its credential. */
  readonly headers: Readonly<Record<string, string>>;
  /** Begins the errors about a missing answer. */
  readonly unanswered: MessageLike;
  /** Translates the other cluster's error, whose code is about that cluster. */
  readonly refusal: (error: VirtxError) => VirtxError;
  /** The error for an answer that is too long, or does not fit its schema. */
  readonly badAnswer: (reason: string) => VirtxError;
  /** Gets the headers of each successful answer. */
  readonly onAnswer?: (headers: Headers) => void;
}

export interface PostOptions {
  /** For all attempts together. */
  readonly timeoutMs: number;
  /** Of the answer. */
  readonly maxBytes: number;
  readonly signal?: AbortSignal | undefined;
  readonly headers?: Readonly<Record<string, string>> | undefined;
}

/**
 * Nothing is sent before the other end has proved to be one of the cluster's hosts. The address need not be
 * in the certificate, so there may be NAT between the sites.
 */
export class ClusterLink implements Disposable {
  readonly #protocol: LinkProtocol;
  readonly #open: () => TLSSocket;
  readonly #pool: ReadPool;
  #hasAnswered = false;

  constructor(protocol: LinkProtocol) {
    this.#protocol = protocol;
    this.#open = connectorTo(protocol.address, protocol.authorities);
    this.#pool = new ReadPool(this.#open);
  }

  /** Requests that are under way may finish. */
  [Symbol.dispose](): void {
    this.#pool.retire();
  }

  /**
   * Posts JSON text or bytes, and repeats that on a new connection if it stalls.
   * @throws VirtxError unreachable, timeout: there is no answer; the protocol's errors; the signal's reason
   */
  async post(
    path: string,
    body: string | Uint8Array,
    options: PostOptions,
  ): Promise<Uint8Array<ArrayBuffer>> {
    const { timeoutMs, maxBytes, signal } = options;
    const id = crypto.randomUUID();
    const headers = { ...options.headers, [REQUEST_HEADER]: id };
    const deadline = performance.now() + timeoutMs;
    for (let unanswered = 0; unanswered < SILENT_ATTEMPTS && performance.now() < deadline;) {
      signal?.throwIfAborted();
      const attempt = new AbortController();
      const abort = (): void => attempt.abort(signal?.reason);
      signal?.addEventListener("abort", abort);
      try {
        let receivedAt: number | undefined;
        const leftMs = Math.ceil(deadline - performance.now());
        const limits = { timeoutMs: leftMs, maxBytes, signal: attempt.signal, headers };
        const answering = this.#send(
          this.#protocol.root + path,
          body,
          limits,
          () => receivedAt = performance.now(),
        );
        if (timeoutMs <= OWN_CONNECTION_MS) return await answering;
        // Once the answer has begun, this end sees for itself whether it goes on.
        const idleMs = (): Promise<number | undefined> =>
          receivedAt === undefined
            ? this.#probe(id, attempt.signal)
            : Promise.resolve(performance.now() - receivedAt);
        const outcome = await Promise.race([
          answering.then((answer) => ({ answer })),
          untilStalled(idleMs, attempt.signal).then((isReachable) => ({ isReachable })),
        ]);
        if ("answer" in outcome) return outcome.answer;
        unanswered = outcome.isReachable ? 0 : unanswered + 1;
        this.#pool.closeIdle();
      } finally {
        signal?.removeEventListener("abort", abort);
        attempt.abort();
      }
    }
    throw new VirtxError(
      "timeout",
      msg`${this.#protocol.unanswered}: new connections make no progress either`,
    );
  }

  /**
   * Asks the host for its version, which needs no credential and changes nothing there.
   * @param who see {@link tooOldError}
   * @throws VirtxError conflict: it is too old; as {@link post}
   */
  async requireSupportedVersion(who: MessageLike, signal?: AbortSignal): Promise<void> {
    const { version } = this.parse(await this.#send("/healthz", undefined, { ...HEALTH, signal }), Health);
    if (isTooOld(version)) throw tooOldError(who);
  }

  /** Checks an answer that is JSON. @throws the protocol's error */
  parse<Answer extends z.ZodType>(bytes: Uint8Array<ArrayBuffer>, schema: Answer): z.output<Answer> {
    try {
      return parse(schema, parseIfJson(bytes), "its answer");
    } catch (error) {
      throw this.#protocol.badAnswer(errorMessage(error));
    }
  }

  /** For how long a request has been idle at the other end. One that has never answered counts as busy. */
  async #probe(id: string, signal: AbortSignal): Promise<number | undefined> {
    try {
      const answer = await this.#send(`${this.#protocol.root}/requests/${id}`, "{}", { ...PROBE, signal });
      return this.parse(answer, RequestProgress).idleMs;
    } catch (error) {
      if (this.#hasAnswered) throw error;
      return 0;
    }
  }

  /** @param body undefined for a GET */
  async #send(
    path: string,
    body: string | Uint8Array | undefined,
    { timeoutMs, maxBytes, signal, headers: given }: PostOptions,
    onProgress: () => void = () => {},
  ): Promise<Uint8Array<ArrayBuffer>> {
    const { address, unanswered: what, refusal, badAnswer, onAnswer } = this.#protocol;
    const url = `https://${address}${path}`;
    const method = body === undefined ? "GET" : "POST";
    const type = typeof body === "string" ? JSON_TYPE : BYTES_TYPE;
    const headers = body === undefined ? {} : { ...given, "content-type": type, ...this.#protocol.headers };
    const connection = timeoutMs <= OWN_CONNECTION_MS
      ? { createConnection: this.#open }
      : { agent: this.#pool.agent };
    const read = async (
      answer: IncomingMessage,
      cancel: () => void,
      ended: AbortSignal,
    ): Promise<Uint8Array<ArrayBuffer>> => {
      onProgress();
      if (answer.statusCode !== 200) throw refusal(await readError(toResponse(answer, cancel)));
      // The version is told to anybody, such as a pairing, which has no credential for probes.
      if (method === "POST") this.#hasAnswered = true;
      onAnswer?.(headersOf(answer));
      const bytes = await wholeBody(answer, maxBytes, ended, onProgress);
      if (bytes === undefined) throw badAnswer("its answer is too long");
      return bytes;
    };
    const send = async (ended: AbortSignal): Promise<Uint8Array<ArrayBuffer>> => {
      const request = httpsRequest(url, { method, headers, ...connection });
      let hasBegun = false;
      request.once("response", () => hasBegun = true);
      try {
        return await sendForAnswer(request, body, ended, (answer, cancel) => read(answer, cancel, ended));
      } catch (error) {
        request.destroy();
        // The server may have closed an idle connection.
        if (hasBegun || ended.aborted || !this.#pool.isReused(request)) throw error;
        return await send(ended);
      }
    };
    const outgoing = { method, url, headers: new Headers(), timeoutMs, signal, what };
    return await exchange(outgoing, send, (bytes) => bytes);
  }
}

/** Copies each chunk once, into a buffer of the announced length. Undefined if the body is too long. */
function wholeBody(
  answer: IncomingMessage,
  maxBytes: number,
  signal: AbortSignal,
  onProgress: () => void,
): Promise<Uint8Array<ArrayBuffer> | undefined> {
  return new Promise((resolve, reject) => {
    const received = new ByteBuffer();
    received.reserve(Math.min(maxBytes, Number(answer.headers["content-length"]) || 0));
    answer.on("data", (chunk: Uint8Array) => {
      onProgress();
      if (received.length + chunk.length > maxBytes) resolve(undefined);
      else received.append(chunk);
    });
    answer.on("end", () => resolve(received.bytes));
    signal.addEventListener("abort", () => reject(signal.reason));
    answer.on("error", reject);
    answer.on("close", () => reject(new Error("the connection ended too early")));
  });
}
