// SPDX-License-Identifier: GPL-2.0-or-later
/** Turns moves in the list of VMs into start orders. Few VMs get a new number, since each is an update. */
import { START_ORDER_MAX } from "../../model/definition/start_order.ts";

/** Leaves room for later moves. */
const GAP = 10;

/** The start orders by VM. Infinity stands for none: those VMs start last, together. */
export type Orders = ReadonlyMap<string, number>;

/** Makes a VM start by itself, just before or after the VMs with this order. */
export function placed(orders: Orders, vm: string, side: "before" | "after", order: number): Orders {
  if (side === "after" && order === Infinity) return new Map(orders).set(vm, Infinity);
  const others = stepsWithout(orders, vm);
  const earlier = others.filter((step) => side === "before" ? step < order : step <= order);
  const later = others.slice(earlier.length);
  const [previous = -1, next = Infinity] = [earlier.at(-1), later[0]];
  const own = next - previous > GAP + 1
    ? Math.max(previous, 0) + GAP
    : Math.max(previous + 1, Math.floor((Math.max(previous, 0) + next) / 2));
  const renumbered = new Map<number, number>();
  let last = own;
  for (const step of later) {
    if (step > last) break;
    renumbered.set(step, ++last);
  }
  const result = new Map(Array.from(orders, ([uuid, old]) => [uuid, renumbered.get(old) ?? old])).set(
    vm,
    own,
  );
  return last > START_ORDER_MAX ? compacted(result) : result;
}

/** One step up or down. A VM that shares its order first gets one of its own. */
export function moved(orders: Orders, vm: string, direction: "up" | "down"): Orders {
  const own = orders.get(vm) ?? Infinity;
  const others = stepsWithout(orders, vm);
  if (direction === "down") {
    return placed(
      orders,
      vm,
      "after",
      others.find((step) => step >= own) ?? Infinity,
    );
  }
  const target = own === Infinity ? own : others.findLast((step) => step <= own);
  return target === undefined ? orders : placed(orders, vm, "before", target);
}

/** The orders that the other VMs have, ascending. */
function stepsWithout(orders: Orders, vm: string): readonly number[] {
  const steps = orders.entries().filter(([uuid, order]) => uuid !== vm && order < Infinity);
  return [...new Set(steps.map(([, order]) => order))].sort((a, b) => a - b);
}

function compacted(orders: Orders): Orders {
  const ranks = new Map(stepsWithout(orders, "").map((order, rank) => [order, rank]));
  return new Map(Array.from(orders, ([uuid, order]) => [uuid, ranks.get(order) ?? order]));
}
