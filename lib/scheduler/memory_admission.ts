// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../cluster/inventory/inventory.ts";
import type { HostMonitor } from "../host/monitor.ts";
import { VirtxError } from "../model/error.ts";
import { type Message, msg } from "../model/message.ts";
import { memoryObstacle } from "../placement/memory.ts";
import type { OperationControl } from "../vm/operations/operation_handle.ts";

/** Dependencies of {@link admitMemory}. */
export interface MemoryAdmissionOptions {
  readonly inventory: Pick<Inventory, "host">;
  readonly monitor: Pick<HostMonitor, "uuid" | "memory" | "demand" | "withPresentVms">;
}

/** A VM that is about to start on this host. */
export interface StartingVm {
  readonly uuid: string;
  readonly name: string;
  readonly memoryMiB: number;
  readonly hugepages: boolean;
}

/**
 * Checks the memory for a start, and holds it until the result is disposed. Both happen in one step, so that
 * concurrent starts see each other. libvirt checks hugepages itself.
 * @throws VirtxError host_refused
 */
export function admitMemory(
  o: MemoryAdmissionOptions,
  vm: StartingVm,
  ignoresMemory: boolean | undefined,
  control?: Pick<OperationControl, "warn">,
): Disposable | undefined {
  const host = o.inventory.host(o.monitor.uuid);
  if (host === undefined || vm.hugepages) return undefined;
  const { refusal, warning } = memoryVerdict(o, vm, ignoresMemory);
  if (refusal) {
    throw new VirtxError(
      "host_refused",
      msg`Cannot start VM "${vm.name}" on host "${host.def.name}": ${refusal}`,
    );
  }
  if (warning) control?.warn(warning);
  return o.monitor.memory.hold(vm.uuid, vm.memoryMiB);
}

/** The check of {@link admitMemory}. */
export function memoryVerdict(
  { inventory, monitor }: MemoryAdmissionOptions,
  vm: StartingVm,
  ignoresMemory: boolean | undefined,
): { readonly refusal?: Message; readonly warning?: string } {
  const host = inventory.host(monitor.uuid);
  if (host === undefined || vm.hugepages) return {};
  const obstacle = memoryObstacle(vm, monitor.withPresentVms(host, vm.uuid).resources);
  if (obstacle === undefined) return {};
  if (ignoresMemory) return { warning: `its host may run out of memory (${obstacle.message})` };
  return {
    refusal: msg`${obstacle.message} (an administrator can use [virtx vm start --ignore-memory], or
      [virtx host set --memory-overcommit])`,
  };
}
