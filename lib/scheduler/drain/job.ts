// SPDX-License-Identifier: GPL-2.0-or-later
import { isDefect } from "../../diagnostics/defect.ts";
import { OFF } from "../../model/cluster/desired_state.ts";
import type { Drain, DrainedVm } from "../../model/cluster/drain.ts";
import { Runstate } from "../../model/enums.ts";
import { errorDetail, VirtxError } from "../../model/error.ts";
import { type Message, messageAt, type MessageLike, msg, withFields } from "../../model/message.ts";
import type { DrainedHost } from "./ports.ts";
import { withoutHeading } from "../../model/message_codes.ts";

/** How often something is looked at while it is awaited, and the delay before another attempt. */
const LOOK_MS = 500, RETRY_MS = 5_000;
/** How long another host may take to start a VM. */
const START_MS = 120_000;
/** The longest reason that is kept, in characters. */
const REASON_MAX = 1_000;

/** A failure that another attempt would not change. */
export class Final extends VirtxError {
  constructor(message: MessageLike) {
    super("conflict", message);
  }
}

/** What a step changes in the entry of a VM. */
export type EntryChange = Partial<Omit<DrainedVm, "reason" | "reason_fields">> & {
  readonly reason?: MessageLike;
};

/** An entry after a change. A new reason replaces the fields of the old one. */
export function changedEntry(entry: DrainedVm, { reason, ...change }: EntryChange): DrainedVm {
  if (reason === undefined) return { ...entry, ...change };
  const { reason_fields: _, ...rest } = entry;
  return { ...rest, ...change, ...withFields("reason", String(reason) && reason) };
}

/** The record of a drain, as the work on it sees it. */
export interface DrainRecord {
  readonly drain: Drain;
  /** Replaces or adds the entries of VMs. They are on the disk when this resolves. */
  put(...vms: readonly DrainedVm[]): Promise<void>;
}

/**
 * What the draining and the resuming of a host have in common: their record, their deadline, and their end.
 */
export class Job {
  readonly host: DrainedHost;
  /** Aborted when the job is over. Its remaining work then ends at its next step. */
  readonly signal: AbortSignal;
  readonly #record: DrainRecord;
  /** The deadline on the monotonic clock, so that setting the time does not move it. */
  readonly #until: number;

  constructor(host: DrainedHost, record: DrainRecord, signal: AbortSignal) {
    const { started, options: { deadline } } = record.drain;
    this.host = host;
    this.signal = signal;
    this.#record = record;
    this.#until = host.monotonic() + 1_000 * deadline - Math.max(0, host.clock() - started);
  }

  get drain(): Drain {
    return this.#record.drain;
  }

  /** Milliseconds until the deadline. Negative after it. */
  get leftMs(): number {
    return this.#until - this.host.monotonic();
  }

  /** Why nothing more is begun after the deadline. */
  get late(): Message {
    return msg`the deadline of ${this.drain.options.deadline} s has passed`;
  }

  /** Records entries before the step that they name is taken. @throws the reason of {@link signal} */
  async put(...vms: readonly DrainedVm[]): Promise<void> {
    this.signal.throwIfAborted();
    await this.#record.put(
      ...vms.map((vm) => changedEntry(vm, { reason: messageAt(vm, "reason").truncated(REASON_MAX) })),
    );
    this.signal.throwIfAborted();
  }

  /** Changes the entry of a VM, and returns it. */
  async update(vm: string, change: EntryChange): Promise<DrainedVm> {
    const before = this.drain.vms.find((entry) => entry.vm === vm);
    if (before === undefined) throw new TypeError(`VM ${vm} is not in the drain`);
    const after = changedEntry(before, change);
    await this.put(after);
    return after;
  }

  /** Whether the drain has shut a guest down, and no user has stopped the VM since. */
  isInterrupted(vm: string): boolean {
    return this.drain.vms.some((entry) => entry.vm === vm && entry.interrupted);
  }

  /** Waits until something is so, for at most `ms` milliseconds. Returns whether it is. */
  async until(isSo: () => boolean | Promise<boolean>, ms = Infinity): Promise<boolean> {
    for (const end = this.host.monotonic() + ms; !await isSo(); await this.host.pause(LOOK_MS, this.signal)) {
      if (this.host.monotonic() >= end) return false;
    }
    return true;
  }

  /** Tries a task until it succeeds or fails for good. Returns why it has failed, or undefined. */
  async attempt(times: number, task: () => Promise<void>): Promise<Message | undefined> {
    for (let left = times - 1;; left--) {
      this.signal.throwIfAborted();
      try {
        await task();
        return undefined;
      } catch (error) {
        this.signal.throwIfAborted();
        if (isDefect(error)) this.host.log.defect("a step of a drain failed with an internal error", error);
        const isFinal = error instanceof Final || !(error instanceof VirtxError) ||
          error.kind === "cancelled";
        if (isFinal || left === 0) return reasonOf(error);
      }
      await this.host.pause(RETRY_MS, this.signal);
    }
  }

  /** Starts a VM where it is, unless it runs. Returns why it has failed, or undefined. */
  async start(vm: string, times: number): Promise<Message | undefined> {
    const { host, drain: { by, options } } = this;
    return await this.attempt(times, async () => {
      const found = host.find(vm);
      if (found === undefined) throw new VirtxError("no_such_vm", msg`no host has it`);
      if (found.runstate !== Runstate.none && !OFF.includes(found.runstate)) return;
      if (found.host === host.uuid) return await host.start(vm, by);
      await host.others.ask(found.host, {
        method: "POST",
        path: `/vms/${vm}/runstate/boot`,
        ...options.ignore_memory && { body: { ignore_memory: true }, role: "admin" },
        timeoutMs: START_MS,
        by,
      });
      await host.repaid(vm);
    });
  }
}

/** The message of an error without its beginning, which only names the VM and the step. */
export function reasonOf(error: unknown): Message {
  return withoutHeading(errorDetail(error));
}
