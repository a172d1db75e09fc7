// SPDX-License-Identifier: GPL-2.0-or-later
import { isDefect, logFailure } from "../../diagnostics/defect.ts";
import type { Health } from "../../diagnostics/health.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { hasConnectedAgent } from "../../domain_xml/devices/standard_devices.ts";
import { allowsFreeze } from "../../domain_xml/fs_freeze.ts";
import { markChange, readMark } from "../../domain_xml/marks.ts";
import type { GuestAgents } from "../../libvirt/guest_agents.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { errorDetail, isNotFound, VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import { inBackground } from "../../std/background.ts";
import { Job } from "../../std/regularly.ts";
import type { Timers } from "../../std/timers.ts";
import type { VmWork } from "../changes/work.ts";
import { POLL_PAUSE_MS, pollLimitS } from "./agent_polling.ts";
import { endPause, type PauseOptions } from "../owed/pauses.ts";
import type { VmQueue } from "../queue/queue.ts";

/** The text of the mark `frozen` while the guest's file systems may be frozen. */
export const MAY_BE_FROZEN = "yes";
/** Its text while 0.6.0 had paused the guest, too. */
const PAUSED = "paused";
/** A guest that is not thawed within this time is a problem. */
const GRACE_MS = 10_000;

/** Dependencies of {@link Thaws}. */
export interface ThawsOptions extends PauseOptions {
  readonly hypervisor:
    & PauseOptions["hypervisor"]
    & Pick<Hypervisor, "definition" | "setMetadata" | "liveXml" | "isActive">
    & {
      readonly agents: Pick<GuestAgents, "poll" | "thaw">;
    };
  readonly work: Pick<VmWork, "exclusively">;
  readonly queue: Pick<VmQueue, "isLocked">;
  readonly timers: Timers;
  readonly health?: Health | undefined;
  readonly log: Logger;
}

/** A new freeze has the guest to itself until this is disposed. */
export interface Takeover extends Disposable {
  /** Says that the definition has no mark any more. Otherwise the disposal begins to thaw the guest. */
  noteThawed(): void;
}

interface Followed {
  readonly job: Job;
  /** By `timers`. */
  readonly since: number;
  polls: number;
  /** Whether only the mark is left. */
  isThawed: boolean;
}

/**
 * Thaws the guests whose freeze has outlasted its operation, after a timeout, a cancellation or a crash. It
 * polls their agents, and thaws without the VM's lock, which another operation may hold for hours. Unlike a
 * pause, a freeze migrates with the guest's memory, so its record is a mark in the definition.
 */
export class Thaws implements AsyncDisposable {
  readonly #o: ThawsOptions;
  readonly #followed = new Map<string, Followed>();
  readonly #takenOver = new Set<string>();
  #isDisposed = false;

  constructor(options: ThawsOptions) {
    this.#o = options;
  }

  /** Ends what the mark `frozen` of a VM stands for, however long that takes. Resolves after one attempt. */
  async follow(uuid: string): Promise<void> {
    const { timers } = this.#o;
    if (this.#isDisposed || this.#takenOver.has(uuid) || this.#followed.has(uuid)) return;
    const job = new Job(() => this.#attempt(uuid, followed), { timers, pauseMs: () => POLL_PAUSE_MS });
    const followed: Followed = { job, since: timers.now(), polls: 0, isThawed: false };
    this.#followed.set(uuid, followed);
    await job.run().idle;
  }

  /** Keeps this from thawing a guest. Needs the VM's lock. */
  async takeOver(uuid: string): Promise<Takeover> {
    this.#takenOver.add(uuid);
    await this.#stop(uuid);
    let isThawed = false;
    return {
      noteThawed: () => void (isThawed = true),
      [Symbol.dispose]: () => {
        this.#takenOver.delete(uuid);
        if (isThawed) this.#clearProblem(uuid);
        else inBackground(this.follow(uuid));
      },
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isDisposed = true;
    await Promise.all([...this.#followed.keys()].map((uuid) => this.#stop(uuid)));
  }

  /** Resolves when the current attempt has ended. */
  async #stop(uuid: string): Promise<void> {
    const job = this.#followed.get(uuid)?.job;
    this.#followed.delete(uuid);
    job?.[Symbol.dispose]();
    await job?.idle;
  }

  async #attempt(uuid: string, followed: Followed): Promise<void> {
    try {
      if (!await this.#advance(uuid, followed)) return;
    } catch (error) {
      if (isDefect(error)) throw error;
      if (!isNotFound(error)) return this.#report(uuid, followed, error);
    }
    this.#clearProblem(uuid);
    inBackground(this.#stop(uuid));
  }

  /** Returns whether the mark is gone. */
  async #advance(uuid: string, followed: Followed): Promise<boolean> {
    const { hypervisor, log } = this.#o;
    const mark = readMark(await hypervisor.definition(uuid), "frozen");
    if (mark === undefined) return true;
    if (mark === PAUSED) {
      return await this.#ifUnlocked(uuid, () => this.#resume(uuid)) && await this.#advance(uuid, followed);
    }
    if (!followed.isThawed && await hypervisor.isActive(uuid)) {
      if (await hypervisor.agents.poll(uuid, pollLimitS(followed.polls++)) === "silent") {
        throw new VirtxError("no_guest_agent", msg`its agent does not answer`);
      }
      log.info("guest thawed", { vm: uuid, fileSystems: await hypervisor.agents.thaw(uuid) });
    }
    followed.isThawed = true;
    this.#clearProblem(uuid);
    return await this.#ifUnlocked(uuid, () => hypervisor.setMetadata(uuid, markChange("frozen", undefined)));
  }

  /** Ends the pause. The mark stays if the guest may also be frozen. */
  async #resume(uuid: string): Promise<void> {
    const { hypervisor } = this.#o;
    const definition = await hypervisor.definition(uuid);
    await endPause(this.#o, uuid);
    const mayBeFrozen = allowsFreeze(definition) && hasConnectedAgent(await hypervisor.liveXml(uuid));
    await hypervisor.setMetadata(uuid, markChange("frozen", mayBeFrozen ? MAY_BE_FROZEN : undefined));
  }

  /** Returns whether the task ran. It must not wait, since the lock's holder may be in {@link takeOver}. */
  async #ifUnlocked(uuid: string, task: () => Promise<void>): Promise<boolean> {
    const { queue, work } = this.#o;
    if (queue.isLocked(uuid)) return false;
    await work.exclusively(uuid, "thaw", task);
    return true;
  }

  #report(uuid: string, { since, isThawed }: Followed, error: unknown): void {
    const { timers, health, log } = this.#o;
    if (isThawed || timers.now() - since < GRACE_MS) return;
    const reason = msg`its file systems may still be frozen: ${errorDetail(error)}`;
    const isNew = health?.report(`frozen ${uuid}`, { code: "guest_frozen", subject: `vm:${uuid}`, reason });
    if (isNew) logFailure(log, "warn", "cannot thaw a guest yet", error, { vm: uuid });
  }

  #clearProblem(uuid: string): void {
    this.#o.health?.clear(`frozen ${uuid}`);
  }
}
