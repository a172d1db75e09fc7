// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import type { Mode } from "../../model/dry_run.ts";
import { VirtxError } from "../../model/error.ts";
import { type MessageLike, msg, safe } from "../../model/message.ts";
import type { Vmdef } from "../../model/vm.ts";
import { Pending } from "../../std/pending.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { reportingEdits } from "./definition_edits.ts";
import type { Settlement } from "./settlement.ts";
import type { LocalVms } from "../local/local_vms.ts";
import type { RunningWork, VmQueue } from "../queue/queue.ts";
import type { WorkKind } from "../queue/rules.ts";
import { requestFor, retryWhenFree, withConfirmedRight, type WorkOptions } from "../queue/waiting.ts";

/** Dependencies of {@link VmWork}. */
export interface VmWorkOptions {
  readonly hypervisor: Hypervisor;
  readonly monitor: HostMonitor;
  readonly inventory: Inventory;
  readonly storage: Pick<Storage, "refusal">;
  readonly vms: LocalVms;
  readonly settlement: Settlement;
  readonly queue: VmQueue;
  /** With the sizes of its disks. Undefined if this host does not have the VM. */
  readonly definitionOf: (vm: string) => Promise<Vmdef | undefined>;
}

/** A step under the VM's lock. By default its kind is `change`. */
type StepOptions = Pick<WorkOptions, "signal" | "onGuest" | "within" | "origin"> & Mode & {
  readonly kind?: WorkKind | undefined;
};

/**
 * The entry point of every operation on a VM. It refuses the operation at once if libvirt, the storage or
 * virtxd cannot serve it, waits in the VM's queue, and first settles any half-done change of the VM.
 */
export class VmWork implements AsyncDisposable {
  readonly #o: VmWorkOptions;
  readonly #underWay = new Pending();
  readonly #closing = new AbortController();

  constructor(options: VmWorkOptions) {
    this.#o = options;
  }

  get isClosing(): boolean {
    return this.closing.aborted;
  }

  /** Aborts when virtxd begins to stop. Its reason is the error for work that ends because of that. */
  get closing(): AbortSignal {
    return this.#closing.signal;
  }

  /** Refuses new operations, and waits for those that are running. */
  async [Symbol.asyncDispose](): Promise<void> {
    const reason = new VirtxError("shutting_down", msg`virtxd is stopping`, { retryAfterS: 10 });
    this.#closing.abort(reason);
    this.#o.queue.close(reason);
    await this.#underWay.settled();
  }

  /**
   * Runs a task that changes files on the storage, or checks whether it could, with exclusive access to the
   * VM.
   * @param verb the operation, for messages: `update`
   */
  async onStorage<T>(
    uuid: string,
    verb: string,
    task: (running: RunningWork) => Promise<T>,
    options: StepOptions = {},
  ): Promise<T> {
    return await this.exclusively(uuid, verb, async (running) => {
      await this.requireStorage(this.#o.vms.what(uuid, verb));
      await this.#o.settlement.settle(uuid, verb);
      return await (options.isDryRun ? task(running) : this.editing(uuid, () => task(running))());
    }, options);
  }

  /** Runs a task with exclusive access to the VM. */
  async exclusively<T>(
    uuid: string,
    verb: string,
    task: (running: RunningWork) => Promise<T>,
    options: StepOptions = {},
  ): Promise<T> {
    return await retryWhenFree(() => this.#underLock(uuid, verb, task, options));
  }

  async #underLock<T>(
    uuid: string,
    verb: string,
    task: (running: RunningWork) => Promise<T>,
    { kind = "change", isDryRun = false, signal, onGuest, within, origin }: StepOptions,
  ): Promise<T> {
    const { hypervisor, vms, queue, settlement } = this.#o;
    const what = vms.what(uuid, verb);
    this.requireService(what);
    try {
      hypervisor.requireAnswers(uuid);
    } catch (error) {
      throw VirtxError.wrap(error, msg`Cannot ${what}`);
    }
    try {
      const request = requestFor({ kind, what, isCheck: isDryRun, signal, onGuest, within, origin });
      const step = (running: RunningWork): Promise<T> => withConfirmedRight(() => task(running), isDryRun);
      return await this.awaited(queue.run(uuid, request, step));
    } finally {
      settlement.retryIfOpen();
    }
  }

  /** Runs work that takes the VM's lock only for its steps, when the queue lets it. @throws VmBusy */
  async queued<T>(
    uuid: string,
    verb: MessageLike,
    options: Omit<WorkOptions, "what">,
    task: (running: RunningWork) => Promise<T>,
  ): Promise<T> {
    const { vms, queue } = this.#o;
    return await this.awaited(queue.run(uuid, requestFor({ ...options, what: vms.what(uuid, verb) }), task));
  }

  /** See VmQueue.hold. */
  hold(uuid: string, verb: string, options: Omit<WorkOptions, "what">): RunningWork & Disposable {
    const { vms, queue } = this.#o;
    return queue.hold(uuid, requestFor({ ...options, what: vms.what(uuid, verb) }));
  }

  /** See VmQueue.require. @throws VmBusy */
  requireFree(uuid: string, kind: WorkKind, what: MessageLike): void {
    this.#o.queue.require(uuid, requestFor({ kind }), msg`Cannot ${what}`);
  }

  /** For a task of {@link exclusively} that changes the definition; see reportingEdits. */
  editing<T>(uuid: string, task: () => Promise<T>): () => Promise<T> {
    return reportingEdits(uuid, this.#o.definitionOf, task);
  }

  /** Makes the shutdown of virtxd wait for this work. */
  awaited<T>(work: Promise<T>): Promise<T> {
    return this.#underWay.add(work);
  }

  /** @throws VirtxError unavailable: libvirt is away, or virtxd is stopping */
  requireService(what: MessageLike): void {
    this.requireOpen(what);
    if (this.#o.hypervisor.connected) return;
    const why = msg`libvirt is unreachable on ${
      safe(this.#here)
    }; systemctl status libvirtd (or virtqemud) there may show why`;
    throw new VirtxError("libvirt_unavailable", msg`Cannot ${what}: ${why}`, { retryAfterS: 5 });
  }

  /** @throws VirtxError unavailable: virtxd is stopping */
  requireOpen(what: MessageLike): void {
    if (!this.isClosing) return;
    const why = msg`virtxd is stopping on ${safe(this.#here)}`;
    throw new VirtxError("shutting_down", msg`Cannot ${what}: ${why}`, { retryAfterS: 10 });
  }

  /** This host, for messages. */
  get #here(): string {
    const { monitor, inventory } = this.#o;
    return `host "${inventory.host(monitor.uuid)?.def.name ?? monitor.uuid}"`;
  }

  /** @throws VirtxError unavailable: the storage cannot be written now */
  async requireStorage(what: MessageLike): Promise<void> {
    const refusal = await this.#o.storage.refusal();
    if (refusal !== undefined) throw VirtxError.wrap(refusal, msg`Cannot ${what}`);
  }
}
