// SPDX-License-Identifier: GPL-2.0-or-later
import { type ErrorCode, isAway, VirtxError } from "../../../../model/error.ts";
import { Message, msg } from "../../../../model/message.ts";
import { ClusterLink } from "../../../../peers/cluster_link.ts";
import { Throttle } from "../../../../peers/throttle.ts";
import type * as z from "../../../../wire/zod.ts";
import { type Delivery, FAST_RATE, LineSpeed } from "../../model/line_speed.ts";
import { isGated } from "../../model/version_gate.ts";
import { BITRATE_HEADER, COMPRESSED, CREDENTIAL_HEADER, Done, PAUSE_HEADER } from "../../schema/protocol.ts";

/** The commands that a remote suggests to the cluster that has called it. */
const FOR_THE_CALLER = /^virtx (vm replicate --keep 0|remote update --address|replica sync)$/;
const ANSWER_MAX_BYTES = 4 << 20;
const DEFAULT_TIMEOUT_MS = 600_000;

export interface LinkTarget {
  readonly name: string;
  readonly address: string;
  /** The only CAs that are trusted, as PEM. */
  readonly authorities: string;
  readonly credential?: string;
  /** The present limit for all hosts together, in bit/s, or 0. */
  readonly bitrate?: () => number;
  /** Runs before each request that {@link isGated}, and may refuse it. */
  readonly gate?: (options: CallOptions) => Promise<void>;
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

/** Requests to a remote, within its bandwidth limit. */
export class Link implements Disposable {
  readonly target: LinkTarget;
  readonly #link: ClusterLink;
  readonly #throttle = new Throttle();
  readonly #speed = new LineSpeed();

  constructor(target: LinkTarget) {
    const { name, address, authorities, credential } = target;
    this.target = target;
    this.#link = new ClusterLink({
      address,
      authorities,
      root: "/replication",
      headers: credential ? { [CREDENTIAL_HEADER]: credential } : {},
      unanswered: `remote "${name}" does not answer at ${address}`,
      refusal: (error) => refusalOf(name, error),
      badAnswer: (reason) => new VirtxError("unreachable", `remote "${name}": ${reason}`),
      onAnswer: (headers) => {
        this.#throttle.owe(Math.min(DEFAULT_TIMEOUT_MS, Number(headers.get(PAUSE_HEADER))));
      },
    });
  }

  /** Requests that are under way may finish. */
  [Symbol.dispose](): void {
    this.#link[Symbol.dispose]();
  }

  /** Whether data should be compressed now. */
  get compresses(): boolean {
    const isLimited = this.#bitrate > 0 && this.#bitrate / 8_000 <= FAST_RATE;
    return isLimited || !this.#speed.isFast;
  }

  /** A request goes out at the line's full speed, so under a limit it has a quarter of a second's data. */
  get burstBytes(): number {
    return this.#bitrate / 8 / 4 || Infinity;
  }

  get #bitrate(): number {
    return this.target.bitrate?.() ?? 0;
  }

  /** For a pairing, before which there is no greeting. @throws VirtxError conflict; as {@link call} */
  requireSupportedVersion(): Promise<void> {
    return this.#link.requireSupportedVersion(msg`remote "${this.target.name}"`);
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
    { timeoutMs = DEFAULT_TIMEOUT_MS, ...options }: CallOptions = {},
  ): Promise<z.output<Answer>> {
    if (isGated(path)) await this.target.gate?.({ timeoutMs, signal: options.signal });
    const body = content instanceof Uint8Array ? content : JSON.stringify(content);
    const answer = await this.#link.post(path, body, { ...options, timeoutMs, maxBytes: ANSWER_MAX_BYTES });
    return this.#link.parse(answer, schema);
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
export function fromRemote({ text, commands, codes }: Message): Message {
  const here = commands.flatMap(({ index, text, args }) =>
    !FOR_THE_CALLER.test(text)
      ? { index, text, args, scope: "remote" }
      // A control must do what the text says.
      : text === ["virtx", ...args].join(" ")
      ? { index, text, args }
      : []
  );
  return new Message(text, { subjects: [], commands: here, complete: false, codes });
}
