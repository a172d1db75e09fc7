// SPDX-License-Identifier: GPL-2.0-or-later
import { operationMetadata } from "../../domain_xml/metadata.ts";
import { ErrorCode } from "../../libvirt/bindings/constants.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import type { Clock } from "../../std/clock.ts";
import { logFailure } from "../../diagnostics/defect.ts";
import { errorMessage, isAway, VirtxError } from "../../model/error.ts";
import type { Logger } from "../../diagnostics/log.ts";
import type { Operation, RecordedOperation } from "../../model/operation.ts";

/**
 * The log of each VM's last operations. It is kept in the VM's libvirt metadata (domain-xml.md), so it moves
 * with the VM. Writing it is best effort: a failure never fails the operation.
 */
export class OperationLog {
  readonly #hypervisor: Hypervisor;
  readonly #clock: Clock;
  readonly #log: Logger;

  constructor(options: { hypervisor: Hypervisor; clock: Clock; log: Logger }) {
    this.#hypervisor = options.hypervisor;
    this.#clock = options.clock;
    this.#log = options.log;
  }

  /**
   * Runs the work, with a "started" record before and a "completed" or "failed" record after it, and logs the
   * outcome. If libvirt does not answer the first record, it would not answer the work either, so the work is
   * not begun.
   */
  async around(op: RecordedOperation, vm: string, work: () => Promise<void>): Promise<void> {
    const ts = this.#clock();
    const failure = await this.#record(vm, { op, ts, te: 0, status: "started", msg: "" });
    if (isAway(failure)) throw failure;
    try {
      await work();
    } catch (error) {
      await this.end(op, vm, ts, errorMessage(error));
      throw error;
    }
    await this.end(op, vm, ts);
  }

  /**
   * Records that the operation has started.
   * @param msg kept in the record unless the operation fails
   * @returns when it started
   */
  async begin(op: RecordedOperation, vm: string, msg = ""): Promise<number> {
    const ts = this.#clock();
    await this.#record(vm, { op, ts, te: 0, status: "started", msg });
    return ts;
  }

  /**
   * Records and logs how an operation ended.
   * @param ts when it started
   * @param failure why it failed, or undefined if it completed
   */
  async end(op: RecordedOperation, vm: string, ts: number, failure?: string, msg = ""): Promise<void> {
    const te = this.#clock();
    const status = failure === undefined ? "completed" : "failed";
    await this.#record(vm, { op, ts, te, status, msg: failure ?? msg });
    if (failure === undefined) this.#log.info("operation completed", { op, vm, ms: te - ts });
    else this.#log.warn("operation failed", { op, vm, ms: te - ts, reason: failure });
  }

  /** Whether a definition may have an open record: a quick check before it is parsed. */
  static mayBeInterrupted(xml: string): boolean {
    return xml.includes(">started<");
  }

  /**
   * Closes the records that an interrupted virtxd left open. Records of migrations are closed when the
   * migration is settled, here or at the target.
   */
  async closeInterrupted(vm: string, operations: readonly Operation[]): Promise<void> {
    for (const operation of operations) {
      if (operation.status !== "started" || operation.op === "VmMigrate") continue;
      const msg = "interrupted: virtxd ended before it was done";
      await this.#record(vm, { ...operation, te: this.#clock(), status: "failed", msg });
    }
  }

  /** Returns why it could not be recorded, or undefined if it was. */
  async #record(vm: string, operation: Operation): Promise<unknown> {
    try {
      const write = (live: boolean) =>
        this.#hypervisor.setMetadata(vm, { ...operationMetadata(operation), live });
      await write(await this.#hypervisor.isActive(vm)).catch((error) => {
        // The guest may have ended in between, as it does soon after a shutdown.
        if (error instanceof VirtxError && error.libvirt?.code === ErrorCode.operationInvalid) {
          return write(false);
        }
        throw error;
      });
    } catch (error) {
      logFailure(this.#log, "warn", "cannot record operation", error, { op: operation.op, vm });
      return error;
    }
  }
}
