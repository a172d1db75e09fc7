// SPDX-License-Identifier: GPL-2.0-or-later
import { AnswerError } from "../../http/answer_error.ts";
import { isAway, VirtxError } from "../../model/error.ts";

/** The hosts that have not answered. Their VMs are skipped, without waiting for each. */
export class Outages {
  readonly #reasons = new Map<string, string>();

  constructor(private readonly hostName: (uuid: string) => string, private readonly signal: AbortSignal) {}

  /** Why a host is not asked again, if it is not. */
  of(host: string): string | undefined {
    return this.#reasons.get(host);
  }

  textFor(host: string): string {
    return `host ${this.hostName(host)} does not answer`;
  }

  /**
   * Why a VM is skipped after a request about it has failed.
   * @throws the error, if it is a refusal or concerns the whole command
   */
  explain(host: string, error: unknown): string {
    if (!(error instanceof VirtxError) || !isAway(error) || this.signal.aborted) throw error;
    if (!(error instanceof AnswerError) && error.kind !== "timeout") throw error; // our own server is gone
    if (host === "" || error.kind === "unavailable" && error.code !== "host_unavailable") {
      return error.message;
    }
    this.#reasons.set(host, this.textFor(host));
    return this.textFor(host);
  }
}
