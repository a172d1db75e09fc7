// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../../cluster/inventory/inventory.ts";
import { DAY_MS, RANGE_SHAPES } from "../../../model/history.ts";
import { isUuid } from "../../../model/uuid.ts";
import type { Registry } from "../../../registry/registry.ts";
import type { Clock } from "../../../std/clock.ts";
import type { Trash } from "../../../storage/trash.ts";
import { guestKey, VM_PREFIX, vmKey } from "../model/subjects.ts";
import type { Recorder } from "./recorder.ts";
import type { HistoryStore } from "./store.ts";

export interface SweeperOptions {
  readonly store: HistoryStore;
  readonly recorder: Pick<Recorder, "has" | "forget">;
  readonly inventory: Pick<Inventory, "vm" | "host">;
  readonly registry: Pick<Registry, "everywhere">;
  readonly trash: Pick<Trash, "list">;
  readonly clock: Clock;
}

/** Removes the history of those VMs that exist neither on a host nor in the trash. */
export async function sweepVms(o: SweeperOptions, vms: readonly string[]): Promise<void> {
  const { store, recorder, inventory } = o;
  const missing: string[] = [];
  for (const vm of vms.filter((vm) => inventory.vm(vm) === undefined)) {
    if (recorder.has(vmKey(vm)) || await store.modifiedAt(vmKey(vm)) !== undefined) missing.push(vm);
  }
  await removeUnlessKept(o, missing);
}

async function removeUnlessKept(o: SweeperOptions, missing: readonly string[]): Promise<void> {
  const { store, recorder, registry, trash } = o;
  if (missing.length === 0) return;
  // The trash comes first: a restored VM is registered before its entry goes.
  const trashed = new Set((await trash.list()).map(({ info }) => info?.xml && info.vm));
  for (const vm of missing) {
    if (trashed.has(vm) || (await registry.everywhere(vm)).length > 0) continue;
    for (const key of [guestKey(vm), vmKey(vm)]) {
      recorder.forget(key);
      await store.remove(key);
    }
  }
}

/** Does the same for all VMs. The history of a host or a pool goes when all of it is older than a year. */
export async function sweepAll(o: SweeperOptions): Promise<void> {
  const keys = await o.store.keys();
  const vms = keys.filter((key) => key.startsWith(VM_PREFIX)).map((key) => key.split(".").at(-1) ?? "");
  await removeUnlessKept(o, [...new Set(vms)].filter((vm) => isUuid(vm) && o.inventory.vm(vm) === undefined));
  for (const key of keys) {
    const [kind, ...ids] = key.split(".");
    if (kind !== "host" && kind !== "pool" || o.inventory.host(ids.at(-1) ?? "") !== undefined) continue;
    const modifiedAt = await o.store.modifiedAt(key) ?? Infinity;
    if (o.clock() - modifiedAt > RANGE_SHAPES.year.points * DAY_MS) await o.store.remove(key);
  }
}
