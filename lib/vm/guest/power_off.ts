// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostMonitor } from "../../host/monitor.ts";
import { runstateOf } from "../../host/runstate.ts";
import { ErrorCode } from "../../libvirt/bindings/constants.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { awaitedLater, inBackground } from "../../std/background.ts";
import type { Clock } from "../../std/clock.ts";
import { logFailure, unlessDefect } from "../../diagnostics/defect.ts";
import { Runstate } from "../../model/enums.ts";
import { errorMessage, isNotFound, VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { settlesWithin } from "../../std/timeout.ts";
import type { VmQueue } from "../queue/queue.ts";

/** Dependencies of {@link PowerOffs}. */
export interface PowerOffsOptions {
  readonly hypervisor: Pick<Hypervisor, "state" | "destroy" | "requireAnswers">;
  readonly monitor: Pick<HostMonitor, "refresh">;
  readonly nameOf: (vm: string) => string;
  /** Whether the guest is migrating, and may continue on another host. */
  readonly isLeaving: (vm: string) => boolean;
  readonly queue: Pick<VmQueue, "hold" | "cutOff">;
  /**
   * Records the outcome of a power-off that began at `ts`, once no other operation works on the VM. Without a
   * failure it succeeded.
   */
  readonly record: (vm: string, ts: number, failure: string | undefined) => Promise<void>;
  readonly clock: Clock;
  readonly log: Logger;
}

/** What is known of the VM when its power-off is requested. */
export interface PowerOffRequest {
  readonly graceful: boolean;
  /** libvirt's name for the domain, if it is known. */
  readonly name?: string | undefined;
  /** The last known state, in case libvirt does not answer in time. */
  readonly runstate: Runstate;
  /** @throws VirtxError conflict, unless a guest in this state can be powered off */
  readonly check: (runstate: Runstate) => void;
}

/**
 * How long to wait for the state: libvirt does not return it while it ends the guest's QEMU for another
 * client.
 */
const STATE_MS = 2_000;
/** How long the answer waits until the inventory and the VM's log show the result. */
const RECORD_MS = 3_000;

/**
 * Powers guests off by force, at once: without waiting for other operations on the VM, for its log, or for a
 * QEMU that hangs. Other operations on the guest fail.
 */
export class PowerOffs {
  readonly #o: PowerOffsOptions;
  readonly #underWay = new Map<string, { readonly graceful: boolean; readonly done: Promise<void> }>();

  constructor(options: PowerOffsOptions) {
    this.#o = options;
  }

  /**
   * Ends the guest. If `graceful`, only SIGTERM is sent, and it fails if QEMU does not obey. A second request
   * waits for the first.
   */
  async run(vm: string, request: PowerOffRequest): Promise<void> {
    const known = this.#underWay.get(vm);
    if (known && (known.graceful === request.graceful || request.graceful)) return await known.done;
    using _running = this.#o.queue.hold(vm, { kind: "kill", origin: "system" });
    const entry = { graceful: request.graceful, done: this.#run(vm, request) };
    this.#underWay.set(vm, entry);
    try {
      await entry.done;
    } finally {
      if (this.#underWay.get(vm) === entry) this.#underWay.delete(vm);
    }
  }

  async #run(vm: string, { graceful, name, runstate, check }: PowerOffRequest): Promise<void> {
    const { hypervisor, isLeaving, queue, clock } = this.#o;
    const ts = clock();
    check(await this.#stateNow(vm) ?? runstate);
    if (isLeaving(vm)) check(Runstate.migrating);
    if (graceful) this.#requireObedience(vm);
    const ending = awaitedLater(hypervisor.destroy(vm, { graceful, name }));
    queue.cutOff(vm, ending);
    let failure: unknown;
    try {
      await ending;
    } catch (error) {
      failure = error;
    }
    await this.#tell(vm, ts, failure);
    if (failure === undefined) return;
    // The guest has ended by itself in the meantime.
    if (failure instanceof VirtxError && failure.libvirt?.code === ErrorCode.operationInvalid) {
      check(Runstate.poweroff);
    }
    throw failure;
  }

  /** A QEMU process that hangs ignores SIGTERM. libvirt would wait for it, and block its other clients. */
  #requireObedience(vm: string): void {
    const { hypervisor, nameOf } = this.#o;
    try {
      hypervisor.requireAnswers(vm);
    } catch (error) {
      const { detail } = VirtxError.wrap(error, msg`Cannot power off VM "${nameOf(vm)}" with SIGTERM`);
      throw new VirtxError("conflict", msg`${detail}; use [virtx vm kill]`, { cause: error });
    }
  }

  async #stateNow(vm: string): Promise<Runstate | undefined> {
    const asked = this.#o.hypervisor.state(vm);
    try {
      if (!await settlesWithin(STATE_MS, asked)) return undefined;
      const { state, reason } = await asked;
      return runstateOf(state, reason);
    } catch (error) {
      if (isNotFound(error)) throw error;
      unlessDefect(this.#o.log, "cannot read a domain's state", { vm })(error);
      return undefined;
    }
  }

  /** Updates the inventory and the VM's log, but waits for that only briefly. */
  async #tell(vm: string, ts: number, failure: unknown): Promise<void> {
    const { monitor, record, log } = this.#o;
    const quietly = (what: string, work: Promise<unknown>) =>
      work.then(() => {}, (error) => logFailure(log, "warn", `cannot ${what}`, error, { vm }));
    const reason = failure === undefined ? undefined : errorMessage(failure);
    const shown = Promise.all([
      quietly("refresh VM", monitor.refresh(vm)),
      quietly("record a power-off", record(vm, ts, reason)),
    ]);
    inBackground(shown);
    await settlesWithin(RECORD_MS, shown);
  }
}
