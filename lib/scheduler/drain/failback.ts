// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import type { DrainedVm } from "../../model/cluster/drain.ts";
import { MigrationState, MigrationType, Runstate } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import { allWarnings, messageAt, type MessageLike, msg, safe } from "../../model/message.ts";
import { COLD_MIGRATION, type VmMigrateOptions } from "../../model/vm.ts";
import { forEachConcurrently } from "../../std/concurrently.ts";
import { KeyedMutex } from "../../std/mutex.ts";
import { isOff } from "./evacuation.ts";
import { type EntryChange, Final, type Job } from "./job.ts";
import { hasCode } from "../../model/message_codes.ts";

const Migration = z.object({ state: z.number() });

/** How often a step is tried: usually, and after a reboot, when sanlock and the network take their time. */
const ATTEMPTS = 4, ATTEMPTS_AFTER_REBOOT = 24;
/** How long another host may take to answer. */
const ANSWER_MS = 60_000;
/** How long a guest is awaited whose shutdown the drain had only just asked for. */
const SHUTDOWN_MS = 30_000;
const CORDONED = "its former host is closed to new VMs";

/**
 * Restores what was on a host before its drain: brings back the VMs that have moved, and starts those that
 * the drain has shut down. Each step first looks at what is true now, so a new process continues at any step.
 */
export class Failback {
  readonly #job: Job;
  /** Each other host sends one VM at a time. */
  readonly #sources = new KeyedMutex();

  constructor(job: Job) {
    this.#job = job;
  }

  /** Resolves when each VM has an outcome. */
  async run(): Promise<void> {
    const job = this.#job;
    const open = job.drain.vms.filter(({ state }) =>
      state !== "back" && state !== "away" && state !== "gone"
    );
    // Guests that are down come first.
    open.sort((a, b) => Number(b.interrupted) - Number(a.interrupted));
    await forEachConcurrently(job.drain.options.parallel, open, async (entry) => {
      await job.update(entry.vm, await this.#restore(entry));
    });
  }

  async #restore(entry: DrainedVm): Promise<EntryChange> {
    const job = this.#job;
    const { host } = job;
    const { vm } = entry;
    using _held = entry.interrupted ? host.interrupt(vm) : undefined;
    if (entry.state === "stopping") await job.until(() => isOff(host.vm(vm)), SHUTDOWN_MS);
    await job.until(() => !host.departures().has(vm) && !host.find(vm)?.isMoving);
    const at = host.find(vm)?.host;
    if (at === undefined) return { state: "gone", reason: "", interrupted: false };
    const notMoved = at === host.uuid ? undefined : await this.#fetch(entry, at);
    // Whoever has moved it since has also decided whether it runs.
    const isOurs = at === host.uuid || at === entry.host;
    const isOwed = job.isInterrupted(vm) && isOurs;
    // It may have come back from another host, or a stored drain may have shut it down without a debt.
    if (isOwed && isOff(host.vm(vm))) await host.owe(vm);
    const notStarted = isOwed ? await job.start(vm, this.#attempts) : undefined;
    const reason = allWarnings([notMoved, notStarted && msg`it did not start: ${notStarted}`]) ?? "";
    const state = notMoved !== undefined ? "away" : notStarted !== undefined ? "stopped" : "back";
    return { state, host: host.find(vm)?.host ?? at, reason, interrupted: notStarted !== undefined };
  }

  /**
   * Brings a VM back. Returns why it stays where it is, which is empty if that was asked for, or undefined.
   */
  async #fetch({ vm, host: sentTo, state }: DrainedVm, at: string): Promise<MessageLike | undefined> {
    const job = this.#job;
    if (!job.drain.bringback) return "";
    if (job.host.isCordoned()) return safe(CORDONED);
    if (at !== sentTo) return msg`it has been moved again since the drain`;
    const isRestarted = state === "restarted" && !isOff(job.host.find(vm));
    await job.update(vm, { state: "returning" });
    return await job.attempt(
      isRestarted ? 1 : this.#attempts,
      () => this.#sources.run(at, () => this.#migrate(vm, at)),
    );
  }

  async #migrate(vm: string, from: string): Promise<void> {
    const job = this.#job;
    const { host, drain: { by, options } } = job;
    await job.until(() => !host.find(vm)?.isMoving);
    const found = host.find(vm);
    if (found?.host === host.uuid) return;
    if (found?.host !== from) throw new Final(msg`it has been moved or deleted meanwhile`);
    if (job.leftMs <= 0) throw new Final(job.late);
    if (found.runstate === Runstate.none) {
      throw new VirtxError("host_unavailable", msg`its host does not answer`);
    }
    // Nothing is urgent, so nothing is risked: no post-copy, and no shutdown.
    const target = {
      host: host.uuid,
      ...options.copy_disks && { copy_disks: true, bandwidth: options.bandwidth },
    };
    const body: VmMigrateOptions = isOff(found) ? { ...COLD_MIGRATION, ...target } : {
      ...target,
      migration_type: MigrationType.live,
      deadline: Math.ceil(job.leftMs / 1_000),
      convergence: ["downtime", "throttle", "giveup"],
      bandwidth: options.bandwidth,
      connections: options.connections ?? 0,
    };
    const request = { path: `/vms/${vm}/runstate/migrate`, timeoutMs: ANSWER_MS, by };
    await host.others.ask(from, { ...request, method: "POST", body });
    await job.until(async () => {
      const now = host.find(vm);
      if (now?.host === host.uuid) return !now.isMoving;
      if (now?.runstate === Runstate.none) {
        throw new VirtxError("host_unavailable", msg`its host does not answer`);
      }
      // The source no longer knows a VM that has left it.
      const migration = await host.others.ask(from, { ...request, method: "GET" }).catch(unlessRefusal);
      const state = Migration.safeParse(migration).data?.state;
      const reason = messageAt(Object(migration), "reason");
      if (state !== MigrationState.failed && state !== MigrationState.cancelled) return false;
      const isFinal = state === MigrationState.cancelled || hasCode(reason, "migration_given_up");
      throw isFinal ? new Final(reason) : new VirtxError("refused", reason);
    });
  }

  get #attempts(): number {
    return this.#job.drain.options.reboot ? ATTEMPTS_AFTER_REBOOT : ATTEMPTS;
  }
}

function unlessRefusal(error: unknown): undefined {
  if (error instanceof VirtxError) return undefined;
  throw error;
}
