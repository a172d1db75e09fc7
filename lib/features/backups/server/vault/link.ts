// SPDX-License-Identifier: GPL-2.0-or-later
import { isAway, VirtxError } from "../../../../model/error.ts";
import { msg } from "../../../../model/message.ts";
import { FRAMES_MAX, HEADER_BYTES } from "../../../../model/storage/disk_frames.ts";
import { ClusterLink } from "../../../../peers/cluster_link.ts";
import { Throttle } from "../../../../peers/throttle.ts";
import { delay } from "../../../../std/delay.ts";
import type * as z from "../../../../wire/zod.ts";
import type { SourceBackup } from "../../model/vault.ts";
import * as protocol from "../../schema/vault_protocol.ts";
import type {
  Catalog,
  Extents,
  ExtentsRequest,
  ReadRequest,
  SourceReader,
  StateRequest,
} from "./source_reader.ts";

/** Enough for a page of the catalog, and for a window in which every other cluster has changed. */
const JSON_MAX_BYTES = 16 << 20;
/** Three reads at a time need a line of 170 kbit/s for that. */
const DATA_TIMEOUT_MS = 600_000;
const QUESTION_TIMEOUT_MS = 120_000;
/** The pauses before a request is repeated. A source that restarts does not end a long pull. */
const RETRY_DELAYS_MS = [0, 2_000, 10_000];
const REASON_MAX = 300;

export interface LinkOptions {
  readonly address: string;
  /** The only CAs that are trusted, as PEM. */
  readonly authorities: string;
  /** `<ID of the vault>.<key>`. Missing for the pairing. */
  readonly credential?: string;
  /** MiB/s, or 0. */
  readonly bandwidth?: number;
  readonly signal: AbortSignal;
}

/** A vault's connection to its source. */
export interface SourceConnection extends SourceReader, Disposable {
  /** The bytes of all bodies so far, in both directions. */
  readonly bytes: number;
  sendReceipt(receipt: protocol.Receipt): Promise<void>;
}

/**
 * Requests to the source. Each answer is limited in size, and checked.
 * Errors: unreachable, timeout, unavailable if there is no usable answer; no_such_backup; storage; conflict.
 */
export class SourceLink implements SourceConnection {
  bytes: number = 0;
  readonly #o: LinkOptions;
  readonly #link: ClusterLink;
  readonly #throttle = new Throttle();
  #hasAnswered = false;

  constructor(options: LinkOptions) {
    const { address, authorities, credential } = options;
    this.#o = options;
    this.#link = new ClusterLink({
      address,
      authorities,
      root: "/vault",
      headers: credential ? { [protocol.CREDENTIAL_HEADER]: credential } : {},
      unanswered: msg`the source does not answer at ${address}`,
      refusal: refusalOf,
      badAnswer: (reason) => new VirtxError("conflict", msg`the source: ${reason.slice(0, REASON_MAX)}`),
    });
  }

  [Symbol.dispose](): void {
    this.#link[Symbol.dispose]();
  }

  pair(request: z.DataOf<typeof protocol.Pairing>): Promise<z.DataOf<typeof protocol.Paired>> {
    return this.#ask("/pair", request, protocol.Paired);
  }

  catalog(after: string | undefined): Promise<Catalog> {
    return this.#ask("/catalog", { after }, protocol.Catalog);
  }

  describe(vm: string, backup: SourceBackup): Promise<protocol.Description> {
    return this.#ask(`/vms/${vm}/backup`, backup, protocol.Description);
  }

  extents(vm: string, request: ExtentsRequest): Promise<Extents> {
    return this.#ask(`/vms/${vm}/extents`, request, protocol.Extents, DATA_TIMEOUT_MS);
  }

  read(vm: string, request: ReadRequest): Promise<Uint8Array<ArrayBuffer>> {
    const maxBytes = protocol.READ_MAX_BYTES + FRAMES_MAX * HEADER_BYTES;
    return this.#post(`/vms/${vm}/data`, request, maxBytes, DATA_TIMEOUT_MS);
  }

  state(vm: string, request: StateRequest): Promise<Uint8Array<ArrayBuffer>> {
    return this.#post(`/vms/${vm}/state`, request, protocol.STATE_MAX_BYTES, DATA_TIMEOUT_MS);
  }

  async sendReceipt(receipt: protocol.Receipt): Promise<void> {
    await this.#ask("/receipt", receipt, protocol.Empty);
  }

  async #ask<Answer extends z.ZodType>(
    path: string,
    content: object,
    schema: Answer,
    timeoutMs: number = QUESTION_TIMEOUT_MS,
  ): Promise<z.output<Answer>> {
    return this.#link.parse(await this.#post(path, content, JSON_MAX_BYTES, timeoutMs), schema);
  }

  /** No request changes anything that a repetition would change again. */
  async #post(
    path: string,
    content: object,
    maxBytes: number,
    timeoutMs: number,
  ): Promise<Uint8Array<ArrayBuffer>> {
    const { signal, bandwidth } = this.#o;
    const body = JSON.stringify(content);
    if (!this.#hasAnswered) await this.#link.requireSupportedVersion(msg`the source`, signal);
    for (let attempt = 0;; attempt++) {
      try {
        const bytes = await this.#link.post(path, body, { maxBytes, timeoutMs, signal });
        this.#hasAnswered = true;
        this.bytes += body.length + bytes.length;
        if (bandwidth) {
          this.#throttle.charge(bytes.length, 8 * 2 ** 20 * bandwidth);
          await delay(this.#throttle.debtMs, signal);
        }
        return bytes;
      } catch (error) {
        const pauseMs = RETRY_DELAYS_MS[attempt];
        if (!this.#hasAnswered || signal.aborted || pauseMs === undefined || !isAway(error)) throw error;
        await delay(pauseMs, signal);
      }
    }
  }
}

/** The source's codes are about its own cluster. Passed on, its 401 would end the session of a user here. */
function refusalOf(error: VirtxError): VirtxError {
  const reason = error.message.replace(/\p{Cc}/gu, " ").slice(0, REASON_MAX);
  if (error.kind === "unauthenticated") {
    return new VirtxError(
      "unreachable",
      msg`the source has revoked this vault's key; if that was a mistake, run [remote virtx vault invite] there`,
    );
  }
  const said = msg`the source says: ${reason}`;
  if (error.code === "no_such_backup") return new VirtxError(error.code, said);
  if (isAway(error)) return new VirtxError("unavailable", said);
  // These may pass, so the backup is tried again instead of being skipped.
  return new VirtxError(["storage", "internal"].includes(error.kind) ? "storage" : "conflict", said);
}
