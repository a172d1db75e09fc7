// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../cluster/inventory/inventory.ts";
import { logFailure } from "../diagnostics/defect.ts";
import type { Logger } from "../diagnostics/log.ts";
import { operationsOf } from "../domain_xml/parse.ts";
import type { HostMonitor, LocalDomain } from "../host/monitor.ts";
import type { Hypervisor } from "../libvirt/hypervisor.ts";
import { inBackground } from "../std/background.ts";
import type { Storage } from "../storage/host/storage.ts";
import { Seed } from "./guest/seed.ts";
import type { RegistrySync } from "./ownership/registry_sync.ts";
import type { VmWork } from "./changes/work.ts";
import { OperationLog } from "./operations/operation_log.ts";
import type { VmQueue } from "./queue/queue.ts";

/** Dependencies of {@link InterruptedOperations}. */
export interface InterruptedOperationsOptions {
  readonly hypervisor: Hypervisor;
  readonly storage: Pick<Storage, "seeds">;
  readonly monitor: HostMonitor;
  readonly inventory: Inventory;
  readonly work: VmWork;
  readonly operationLog: OperationLog;
  readonly registrySync: RegistrySync;
  /** One lock per VM. */
  readonly queue: Pick<VmQueue, "locked">;
  readonly log: Logger;
}

/**
 * Cleans up what operations of an earlier virtxd left in the definitions of this host's VMs: open records and
 * seeds.
 */
export class InterruptedOperations implements Disposable {
  readonly #o: InterruptedOperationsOptions;
  readonly #seed: Seed;
  /** VMs whose definition libvirt has not returned since the start, so they are not cleaned up yet. */
  readonly #untold = new Set<string>();
  #watch: Disposable | undefined;

  constructor(options: InterruptedOperationsOptions) {
    this.#o = options;
    this.#seed = new Seed(options);
  }

  /** Stops cleaning up. */
  [Symbol.dispose](): void {
    this.#watch?.[Symbol.dispose]();
  }

  /** Cleans up all VMs. A VM whose definition libvirt does not return yet follows when it does. */
  async close(): Promise<void> {
    const { inventory, monitor } = this.#o;
    for (const domain of monitor.domains()) await this.#close(domain);
    this.#watch?.[Symbol.dispose]();
    this.#watch = inventory.watch({ claim: (host, vm) => host === monitor.uuid && this.#closeIfTold(vm) });
    // its definition may have arrived before the watch began
    for (const vm of this.#untold) this.#closeIfTold(vm);
  }

  #closeIfTold(uuid: string): void {
    const { monitor, work } = this.#o;
    const domain = this.#untold.has(uuid) ? monitor.domain(uuid) : undefined;
    if (domain?.xml !== undefined && !work.isClosing) inBackground(work.awaited(this.#close(domain)));
  }

  async #close({ uuid, xml }: LocalDomain): Promise<void> {
    const { queue, operationLog, registrySync, log } = this.#o;
    if (xml === undefined) return void this.#untold.add(uuid);
    this.#untold.delete(uuid);
    const isInterrupted = OperationLog.mayBeInterrupted(xml);
    if (!isInterrupted && !Seed.isAttached(uuid, xml)) return;
    await queue.locked(uuid, async () => {
      try {
        await this.#seed.detach(uuid, xml);
        if (isInterrupted) await operationLog.closeInterrupted(uuid, operationsOf(xml));
        await registrySync.publish(uuid);
      } catch (error) {
        logFailure(log, "warn", "cannot close an interrupted operation", error, { vm: uuid });
      }
    });
  }
}
