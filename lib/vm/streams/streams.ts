// SPDX-License-Identifier: GPL-2.0-or-later
import { AsyncLocalStorage } from "node:async_hooks";
import { isDefect } from "../../diagnostics/defect.ts";
import { guestTarget } from "../../domain_xml/live/plan.ts";
import { isStreaming, readStreams } from "../../domain_xml/copies/streams.ts";
import { STREAM_OPERATION } from "../../model/disk_stream.ts";
import { inBackground } from "../../std/background.ts";
import { delay } from "../../std/delay.ts";
import type { ObservedWork } from "../queue/queue.ts";
import { currentOperation, type OperationControl, OperationHandle } from "../operations/operation_handle.ts";
import type { StreamRunOptions } from "./stream_run.ts";
import type { Inventory } from "../../cluster/inventory/inventory.ts";

/** Runs work that nobody has asked for as a visible operation. */
export type TrackWork = (
  op: string,
  vm: string,
  work: (control: OperationControl) => Promise<void>,
) => Promise<void>;

type Options = StreamRunOptions & {
  readonly inventory: Pick<Inventory, "watch">;
  readonly track?: TrackWork | undefined;
};

const ARRIVAL_POLL_MS = 1_000;

/**
 * Fills the disks of this host's VMs that were started before their data was copied. A change begins a stream
 * with ChangePlan.streams, and a feature vouches for its source in VmHooks.streamSources.
 */
export class Streams implements Disposable {
  readonly #o: Options;
  readonly #runs = new Map<string, ObservedWork>();
  /** These stand in for the runs that cannot begin yet. */
  readonly #polls = new Map<string, ObservedWork>();
  readonly #damaged = new Set<string>();
  /** A run outlives the request that happens to begin it. */
  readonly #outsideRequest = AsyncLocalStorage.snapshot();
  #watch: Disposable | undefined;

  constructor(options: Options) {
    this.#o = options;
  }

  /** From now on, a VM's operation begins as soon as the VM is here, so that the list always has one. */
  watch(): void {
    const { inventory, monitor } = this.#o;
    this.#watch ??= inventory.watch({ claim: (host, vm) => host === monitor.uuid && this.#resumeIfHere(vm) });
  }

  [Symbol.dispose](): void {
    this.#watch?.[Symbol.dispose]();
  }

  /** Makes sure that a VM's streams are being worked on. Undefined if it has none. */
  resume(vm: string): ObservedWork | undefined {
    const { monitor, work } = this.#o;
    const domain = monitor.domain(vm);
    this.#reportDamage(vm);
    if (!isStreaming(domain?.xml)) return undefined;
    if (domain?.arriving || work.isClosing) {
      return this.#polls.getOrInsertComputed(vm, () => ({
        ended: delay(ARRIVAL_POLL_MS).then(() => void this.#polls.delete(vm)),
      }));
    }
    const known = this.#runs.get(vm);
    if (known) return known;
    let operation: OperationHandle | undefined;
    const ended = this.#outsideRequest(() =>
      work.awaited(this.#run(vm, () => operation = currentOperation()))
    );
    const run: ObservedWork = {
      ended,
      get operation() {
        return operation;
      },
    };
    this.#runs.set(vm, run);
    inBackground(ended);
    return run;
  }

  /** Ends QEMU's jobs, with which libvirt migrates no guest. Needs the VM's lock. They resume later. */
  async interrupt(vm: string): Promise<void> {
    const { hypervisor, monitor } = this.#o;
    const { streams } = readStreams(monitor.domain(vm)?.xml);
    if (streams.length === 0 || !await hypervisor.isActive(vm)) return;
    const live = await hypervisor.liveXml(vm);
    for (const target of streams.flatMap(({ path }) => guestTarget(live, path) ?? [])) {
      await hypervisor.mirrors.stopPull(vm, target);
    }
  }

  /** Clears the problems of damaged disks that are gone. */
  review(): void {
    for (const vm of this.#damaged) this.#reportDamage(vm);
  }

  #resumeIfHere(vm: string): void {
    const domain = this.#o.monitor.domain(vm);
    if (isStreaming(domain?.xml) && !domain?.arriving && !this.#o.work.isClosing) this.resume(vm);
  }

  async #run(vm: string, onBegin: () => void): Promise<void> {
    const { track = (_op, _vm, work) => work(new OperationHandle()) } = this.#o;
    try {
      await track(STREAM_OPERATION, vm, async (control) => {
        onBegin();
        const xml = this.#o.monitor.domain(vm)?.xml;
        const { StreamRun } = await import("./stream_run.ts");
        await new StreamRun(this.#o, vm, control, () => this.#reportDamage(vm)).finish(xml);
      });
    } catch (error) {
      if (isDefect(error)) throw error; // the operation has any other
    } finally {
      this.#runs.delete(vm);
      this.#reportDamage(vm);
    }
    this.#resumeIfHere(vm); // a restore may have begun another stream just now
  }

  #reportDamage(vm: string): void {
    const { monitor, health } = this.#o;
    const cause = `stream source ${vm}`;
    const { damaged } = readStreams(monitor.domain(vm)?.xml);
    if (damaged.length > 0) {
      const reason = damaged.map(({ reason }) => reason).join("; ");
      this.#damaged.add(vm);
      health?.report(cause, { code: "disk_source_damaged", subject: `vm:${vm}`, reason });
    } else if (this.#damaged.delete(vm)) health?.clear(cause);
  }
}
