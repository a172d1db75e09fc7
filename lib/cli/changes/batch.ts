// SPDX-License-Identifier: GPL-2.0-or-later
import { RemoteBatch } from "../../client/batches.ts";
import { ifAnswered } from "../../client/optional.ts";
import type { Batch, BatchStatus } from "../../model/api.gen.ts";
import { BATCH_ROUTES, type BatchRoute, isSettled, withSharedBody } from "../../model/batch.ts";
import { HostState } from "../../model/enums.ts";
import { errorMessage, VirtxError } from "../../model/error.ts";
import { problemError } from "../../http/answer_error.ts";
import { awaitedLater, inBackground } from "../../std/background.ts";
import { delay } from "../../std/delay.ts";
import { type BatchedChange, BatchTask } from "./batch_task.ts";
import type { ChangeOptions } from "./change.ts";
import type { Outcome } from "./outcome.ts";

const POLL_MS = 30;
const POLL_MAX_MS = 300;

/** Changes of several VMs that a host can carry out by itself. */
export interface BatchWork<T> extends Pick<Batch, "ordered" | "parallel" | "stoponerror"> {
  readonly vms: readonly T[];
  /** Undefined if no batch can do it. If it throws, only that VM fails. */
  readonly changeOf: (vm: T) => BatchedChange | undefined;
  /** Called for each VM that has begun, or cannot. `follow` returns and throws as carryOut does. */
  readonly onTurn: (vm: T, follow: () => Promise<Outcome>) => Promise<void>;
}

/**
 * Has the server carry out the changes, so that they continue if this process is killed or loses its
 * connection. Ctrl-C, SIGTERM and --timeout stop those that have not begun.
 * @returns false if nothing was done, and the caller has to request each change itself
 */
export async function runAsBatch<T>(work: BatchWork<T>, options: ChangeOptions): Promise<boolean> {
  const { vms, changeOf, onTurn, ...settings } = work;
  const { cluster, noWait } = options;
  // --no-wait prints the operation of each VM, so all have to begin at once.
  if (vms.length < 2 || noWait) return false;
  const members: (Member<T> & { readonly route: BatchRoute })[] = [];
  const refused = new Map<T, unknown>();
  for (const vm of vms) {
    try {
      const change = changeOf(vm);
      const route = change && routeOf(change);
      if (!change || !route) return false;
      members.push({ vm, change, route });
    } catch (error) {
      refused.set(vm, error);
    }
  }
  const route = members[0]?.route;
  if (route === undefined) return false;
  // A host of openSUSE/virtx takes no part in batches.
  const hosts = (await ifAnswered(cluster.hosts()))?.filter(({ cstate }) => cstate === HostState.active);
  if (!hosts?.length || hosts.some(({ runs }) => runs === "prototype")) return false;
  const items = members.map(({ change: { vm, body, placement }, route: own }) => ({
    uuid: vm.uuid,
    body: body ? Object(body) : undefined,
    ...placement,
    ...own !== route && { route: own },
  }));
  // It may be too large, or the token may be for other hosts than the one that answers.
  const batch = await ifAnswered(
    RemoteBatch.create(cluster, { ...settings, route, ...withSharedBody(items), untiloff: true }),
  );
  if (batch === undefined) return false;
  for (const [vm, error] of refused) await onTurn(vm, () => Promise.reject(error));
  await new BatchFollower(batch, members, onTurn, options).follow();
  return true;
}

function routeOf({ method, path, vm, ifMatch }: BatchedChange): BatchRoute | undefined {
  const line = `${method} ${path.replace(vm.uuid, "{uuid}")}`;
  return ifMatch === undefined ? BATCH_ROUTES.find((route) => route === line) : undefined;
}

interface Member<T> {
  readonly vm: T;
  readonly change: BatchedChange;
  begun?: { readonly task: BatchTask; readonly reported: Promise<void> };
}

/** Shows what a batch does, and passes the user's interruptions on to it. */
class BatchFollower<T> {
  /** Ends the line that shows a wait between two VMs. */
  #endWait: (() => void) | undefined;

  constructor(
    private readonly batch: RemoteBatch,
    private readonly members: readonly Member<T>[],
    private readonly onTurn: BatchWork<T>["onTurn"],
    private readonly options: ChangeOptions,
  ) {}

  async follow(): Promise<void> {
    const { batch, options: { context: { signal }, tracker } } = this;
    using _pausing = tracker.beforeInterrupt(async () => await this.#take(await batch.setMode("pause")));
    try {
      for (let ms = POLL_MS;; ms = Math.min(POLL_MAX_MS, 1.3 * ms)) {
        signal.throwIfAborted();
        const status = await batch.poll(tracker.isUndecided ? "pause" : tracker.interrupted ? "stop" : "run");
        if (status) await this.#take(status);
        if (status && status.state !== "running") {
          if (status.error) this.#failRest(problemError(status.error));
          break;
        }
        await delay(ms, signal);
      }
    } catch (error) {
      await this.#stop(error);
    }
    this.#endWait?.();
    await Promise.all(this.members.map(({ begun }) => begun?.reported));
  }

  async #stop(cause: unknown): Promise<void> {
    const { batch, options: { context: { program, signal }, tracker } } = this;
    try {
      await this.#take(await batch.setMode("stop"));
      if (!signal.aborted) this.#failRest(cause);
    } catch (error) {
      tracker.printError(
        `The batch may continue: ${errorMessage(error)}\nTo stop it: ${program} operation cancel ${batch.id}`,
      );
      this.#failRest(signal.aborted ? signal.reason : VirtxError.wrap(cause, "The outcome is unknown"));
    }
  }

  async #take({ items, waitsfor }: BatchStatus): Promise<void> {
    const { context, tracker } = this.options;
    const isInterrupted = tracker.interrupted || context.signal.aborted;
    // Items come by their last change. Those under way should be listed as they were asked for.
    const underWay = items.filter((item) => !isSettled(item)).sort((a, b) => (a.index ?? 0) - (b.index ?? 0));
    for (const item of [...items.filter(isSettled), ...underWay]) {
      const member = this.members[item.index ?? -1];
      if (!member || item.state === "waiting" || item.state === "skipped" && isInterrupted) continue;
      member.begun?.task.update(item);
      const { reported } = member.begun ??
        this.#begin(member, new BatchTask(member.change, this.options, item));
      // Keeps the lines in the order in which the VMs have ended.
      if (isSettled(item) && item.off !== false) await reported;
    }
    if (waitsfor === undefined || isInterrupted) {
      this.#endWait?.();
      this.#endWait = undefined;
    } else if (this.#endWait === undefined) {
      const wait = new Promise<void>((resolve) => this.#endWait = resolve);
      inBackground(tracker.track("Waiting for the earlier VMs", () => wait));
    }
  }

  #failRest(error: unknown): void {
    for (const member of this.members) {
      const { change } = member;
      const { task } = member.begun ??
        this.#begin(member, new BatchTask(change, this.options, { uuid: change.vm.uuid }));
      task.abandon(error);
    }
  }

  #begin(member: Member<T>, task: BatchTask): NonNullable<Member<T>["begun"]> {
    return member.begun = { task, reported: awaitedLater(this.onTurn(member.vm, () => task.follow())) };
  }
}
