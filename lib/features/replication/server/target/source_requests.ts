// SPDX-License-Identifier: GPL-2.0-or-later
import type { Mode } from "../../../../model/dry_run.ts";
import { isAway, VirtxError } from "../../../../model/error.ts";
import { type MessageLike, msg } from "../../../../model/message.ts";
import type { Replication } from "../../schema/objects.ts";
import { Done, LastCycleAnswer } from "../../schema/protocol.ts";
import { QUESTION_MS, type Remotes } from "../remotes/remotes.ts";

/** How long a source gets that has just kept a promotion waiting in vain, and for how long that holds. */
const BRIEF_MS = 1_000;
const SILENCE_MS = 600_000;

/** What a promotion asks of the VM's source. */
export class SourceRequests {
  readonly #remotes: Remotes;
  /** When each remote last failed to answer in the full time, on the monotonic clock. */
  readonly #silentAt = new Map<string, number>();

  constructor(remotes: Remotes) {
    this.#remotes = remotes;
  }

  /** Gives a remote that has shown a sign of life the full time to answer again. */
  heardFrom(remote: string): void {
    this.#silentAt.delete(remote);
  }

  /**
   * Asks for the promise that the VM stays off.
   * @param isOptional whether the promotion goes on without an answer. The VMs of a lost site then do not
   * each wait for it, but are still refused if it answers at once that they run
   * @returns why there is no answer; undefined if the source agrees
   * @throws VirtxError conflict: it refuses
   */
  async release(
    { vm, remote }: Replication,
    isOptional: boolean,
    mode: Mode,
  ): Promise<VirtxError | undefined> {
    const began = performance.now();
    const isBrief = isOptional && began - (this.#silentAt.get(remote) ?? -Infinity) < SILENCE_MS;
    try {
      const link = await this.#remotes.link(remote);
      const path = `/vms/${vm}/release${mode.isDryRun ? "?dry_run=true" : ""}`;
      await link.call(path, {}, Done, { timeoutMs: isBrief ? BRIEF_MS : QUESTION_MS });
      this.heardFrom(remote);
    } catch (error) {
      if (!(error instanceof VirtxError) || !isAway(error)) {
        this.heardFrom(remote);
        throw error;
      }
      // "unavailable" is an answer: the site is up, and only lacks the host of this VM.
      const hasWaited = error.code !== "unavailable" && performance.now() - began > BRIEF_MS;
      if (hasWaited && !isBrief) this.#silentAt.set(remote, performance.now());
      return error;
    }
  }

  /**
   * Has the source send what the replica lacks. It must not hold the replica's lock. A failure is only a
   * warning, since a broken disk at the source may be the very reason for the promotion.
   * @returns warnings
   */
  async lastCycle(
    { vm, remote }: Replication,
    signal: AbortSignal,
    mode: Mode,
  ): Promise<readonly MessageLike[]> {
    if (mode.isDryRun) return [];
    const lacking = (
      why: MessageLike,
    ): readonly MessageLike[] => [msg`the writes since its last cycle stay at the source: ${why}`];
    try {
      const link = await this.#remotes.link(remote);
      const request = { id: crypto.randomUUID() };
      const options = { timeoutMs: 2 * QUESTION_MS, signal };
      for (;;) {
        const { isDone, failure } = await link.call(
          `/vms/${vm}/last-cycle`,
          request,
          LastCycleAnswer,
          options,
        );
        if (isDone) return failure === undefined ? [] : lacking(failure);
      }
    } catch (error) {
      if (signal.aborted || !(error instanceof VirtxError)) throw error;
      return lacking(error.detail);
    }
  }
}
