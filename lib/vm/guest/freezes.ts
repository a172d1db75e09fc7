// SPDX-License-Identifier: GPL-2.0-or-later
import { isDefect, logFailure } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { hasConnectedAgent } from "../../domain_xml/devices/standard_devices.ts";
import { allowsFreeze } from "../../domain_xml/fs_freeze.ts";
import { markChange, readMark } from "../../domain_xml/marks.ts";
import { type AgentReaction, type GuestAgents, isAgentRefusal } from "../../libvirt/guest_agents.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { errorMessage, VirtxError } from "../../model/error.ts";
import { msg, safe } from "../../model/message.ts";
import { reportWait } from "../../std/notices.ts";
import type { Timers } from "../../std/timers.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import { POLL_PAUSE_MS, pollLimitS } from "./agent_polling.ts";
import { type PauseOptions, whilePaused } from "../owed/pauses.ts";
import { MAY_BE_FROZEN, type Thaws } from "./thaws.ts";

/** A guest first writes all its caches to its disks, which may be busy. */
const FREEZE_TIMEOUT_MINUTES = 10;

/** Dependencies of {@link Freezes}. Fault point: `guest.frozen`. */
export interface FreezesOptions extends PauseOptions {
  readonly hypervisor:
    & PauseOptions["hypervisor"]
    & Pick<Hypervisor, "definition" | "setMetadata" | "liveXml" | "isActive">
    & {
      readonly agents: Pick<GuestAgents, "ping" | "poll" | "freeze" | "thaw">;
    };
  readonly thaws: Pick<Thaws, "takeOver">;
  /** What ends the wait for a guest, beside the cancellation of its operation. */
  readonly stopSignals: (uuid: string) => readonly AbortSignal[];
  readonly timers: Timers;
  readonly log: Logger;
}

/** What work that freezes guests depends on. */
export interface FreezeOptions extends Pick<FreezesOptions, "log" | "fault"> {
  readonly freezes: Pick<Freezes, "whileFrozen" | "whileStill">;
}

/** The part of an operation that a freeze uses. */
export type FreezeControl = Partial<Pick<OperationControl, "signal" | "warn">>;

/** What the disks were like during the task. */
export type FreezeOutcome = "frozen" | "crash";

/** One freeze of one guest. */
interface Attempt {
  readonly uuid: string;
  readonly signal: AbortSignal;
  /** By `timers`. */
  readonly deadline: number;
  /** Whether the guest may be frozen, or may still freeze. Its definition then has a mark. */
  needsThaw: boolean;
  /** Whether the agent has a request that it has not answered. A thaw would only queue behind that. */
  isAgentBusy: boolean;
  /** Whether the agent's answer to the freeze came too late for libvirt. */
  isLate: boolean;
}

/** Freezes the file systems of guests for the instant of a copy. */
export class Freezes {
  readonly #o: FreezesOptions;

  constructor(options: FreezesOptions) {
    this.#o = options;
  }

  /**
   * Runs a short task while the file systems of a guest are frozen. If the VM has opted out, has no agent, or
   * does not freeze in time, the task runs all the same. {@link Thaws} ends a freeze that this cannot end.
   * Needs the VM's lock.
   * @throws VirtxError cancelled or shutting_down, before the task; the errors of the task
   */
  async whileFrozen(
    uuid: string,
    task: () => Promise<void>,
    control?: FreezeControl,
  ): Promise<FreezeOutcome> {
    const { hypervisor, thaws, stopSignals, timers, fault } = this.#o;
    const hasAgent = hasConnectedAgent(await hypervisor.liveXml(uuid));
    if (!hasAgent || !allowsFreeze(await hypervisor.definition(uuid))) {
      await task();
      return "crash";
    }
    using takeover = await thaws.takeOver(uuid);
    const isStillMarked = readMark(await hypervisor.definition(uuid), "frozen") !== undefined;
    const attempt: Attempt = {
      uuid,
      signal: AbortSignal.any([...stopSignals(uuid), ...control?.signal ? [control.signal] : []]),
      deadline: timers.now() + FREEZE_TIMEOUT_MINUTES * 60_000,
      needsThaw: isStillMarked,
      isAgentBusy: isStillMarked,
      isLate: false,
    };
    let failure: string | undefined;
    try {
      failure = await this.#freeze(attempt);
      await fault?.("guest.frozen");
      await task();
    } finally {
      const lapse = await this.#end(attempt);
      failure ??= lapse;
      if (attempt.needsThaw) {
        control?.warn?.(msg`its file systems may be frozen until its agent answers again`);
      } else takeover.noteThawed();
    }
    if (failure === undefined) return "frozen";
    control?.warn?.(msg`the disks are only crash-consistent: ${safe(failure)}`);
    return "crash";
  }

  /**
   * Like {@link whileFrozen}, for a task that captures disks in steps. For more than one the guest is
   * paused as well, so that all show the same instant.
   */
  whileStill(
    uuid: string,
    steps: number,
    task: () => Promise<void>,
    control?: FreezeControl,
  ): Promise<FreezeOutcome> {
    const paused = (): Promise<void> => whilePaused(this.#o, uuid, "a snapshot of its disks", task);
    return this.whileFrozen(uuid, steps < 2 ? task : paused, control);
  }

  /** Returns why the guest is not frozen, or undefined if it is. */
  async #freeze(attempt: Attempt): Promise<string | undefined> {
    const { hypervisor } = this.#o;
    const { agents } = hypervisor;
    const { uuid, signal } = attempt;
    const endWait = reportWait(() => "the guest to freeze its file systems");
    try {
      if (attempt.needsThaw) {
        // An earlier freeze is not over. Its instant has passed, and the agent would refuse another one.
        await this.#reaction(attempt);
        await agents.thaw(uuid);
      } else if (await agents.ping(uuid) === "silent") {
        // Later, a dead agent would look like a slow freeze, and cost each copy the whole timeout.
        return "its agent does not answer";
      }
      signal.throwIfAborted();
      await hypervisor.setMetadata(uuid, markChange("frozen", MAY_BE_FROZEN));
      attempt.needsThaw = true;
      try {
        await agents.freeze(uuid);
        return undefined;
      } catch (error) {
        if (isDefect(error)) throw error;
        if (isAgentRefusal(error)) {
          // It has frozen nothing, or another tool holds a freeze that a thaw would end.
          await this.#unmark(attempt);
          throw error;
        }
      }
      attempt.isLate = true;
      attempt.isAgentBusy = true;
      return await this.#reaction(attempt) === "refused" ? undefined : "its agent could not freeze it";
    } catch (error) {
      signal.throwIfAborted();
      if (isDefect(error)) throw error;
      if (!await hypervisor.isActive(uuid)) {
        await this.#unmark(attempt);
        throw new VirtxError("conflict", msg`it has stopped meanwhile`, { cause: error });
      }
      return errorMessage(error);
    } finally {
      endWait();
    }
  }

  /** Waits until the agent has finished its request. @throws VirtxError timeout; the signal's reason */
  async #reaction(attempt: Attempt): Promise<AgentReaction> {
    const { hypervisor, timers } = this.#o;
    const { uuid, signal, deadline } = attempt;
    for (let polls = 0;; polls++) {
      signal.throwIfAborted();
      const reaction = await hypervisor.agents.poll(uuid, pollLimitS(polls)).catch(async (error) => {
        // The guest may be paused for a while, or libvirt may be restarting.
        if (isDefect(error) || !await hypervisor.isActive(uuid).catch(() => true)) throw error;
        return "silent" as const;
      });
      if (reaction !== "silent") {
        attempt.isAgentBusy = false;
        return reaction;
      }
      if (timers.now() >= deadline) {
        throw new VirtxError(
          "timeout",
          msg`the guest did not freeze within ${FREEZE_TIMEOUT_MINUTES} minutes`,
        );
      }
      await new Promise<void>((resolve) => timers.after(POLL_PAUSE_MS, resolve));
    }
  }

  /** Thaws the guest if its agent can be asked. Returns a reason if the freeze has not held. */
  async #end(attempt: Attempt): Promise<string | undefined> {
    const { hypervisor, log } = this.#o;
    const { uuid } = attempt;
    if (!attempt.needsThaw || attempt.isAgentBusy) return undefined;
    try {
      const thawed = await hypervisor.agents.thaw(uuid);
      await this.#unmark(attempt);
      // An agent that is configured to refuse the poll looks frozen, so a late freeze needs this proof.
      return attempt.isLate && thawed === 0 ? "its agent could not freeze it" : undefined;
    } catch (error) {
      logFailure(log, "warn", "cannot thaw a guest yet", error, { vm: uuid });
      // Windows reports here that it has ended the freeze early.
      return isAgentRefusal(error) ? errorMessage(error) : undefined;
    }
  }

  async #unmark(attempt: Attempt): Promise<void> {
    await this.#o.hypervisor.setMetadata(attempt.uuid, markChange("frozen", undefined));
    attempt.needsThaw = false;
  }
}
