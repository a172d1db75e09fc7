// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import type { Named } from "../../client/resolve.ts";
import {
  inStartOrder,
  START_FIELDS,
  type StartRule,
  startRuleOf,
} from "../../model/definition/start_order.ts";
import { delay } from "../../std/delay.ts";
import type { ExitCode } from "../core/exit_code.ts";
import { type BulkOptions, doEach, type Sequence } from "./bulk.ts";
import { type ChangeOptions, isNoWait } from "./change.ts";
import type { Outcome } from "./outcome.ts";
import { Detached } from "./task.ts";

/**
 * As doEach, by the start order of the VMs. A VM begins when all before it have ended, also with a failure.
 * A start waits for their delays, too. With --no-wait, nothing waits.
 * @param direction a stop has the reverse order
 * @param knownRule for what is no VM of the cluster yet
 */
export async function doInOrder<T extends Named>(
  o: BulkOptions<T>,
  direction: "start" | "stop",
  act: (vm: T, options: ChangeOptions) => Promise<Outcome>,
  knownRule?: (vm: T) => StartRule,
): Promise<ExitCode> {
  if (o.vms.length < 2 || isNoWait(o.input)) return await doEach(o, act);
  return await doEach(
    o,
    act,
    async () => sequenceOf(o.vms, direction, knownRule ?? await startRules(o.cluster)),
  );
}

/** Keeps the order for hosts that cannot. */
function sequenceOf<T extends Named>(
  vms: readonly T[],
  direction: "start" | "stop",
  ruleOf: (vm: T) => StartRule,
): Sequence<T> {
  const rising = inStartOrder(vms, ruleOf);
  const groups = direction === "start" ? rising : rising.toReversed();
  /** When the next group may begin as far as this VM is concerned (performance.now). */
  const clears = new Map(vms.map((vm) => [vm, Promise.withResolvers<number>()]));
  const inTurn: Sequence<T>["inTurn"] = async (vm, work, options) => {
    let delayMs = 0;
    try {
      const before = groups.slice(0, groups.findIndex((group) => group.includes(vm))).flat();
      if (before.length > 0) {
        const times = await Promise.all(before.map((earlier) => clears.get(earlier)?.promise ?? 0));
        await waitUntil(Math.max(...times), vm, options);
      }
      const outcome = await work();
      if (direction === "start") delayMs = ruleOf(vm).delayMs;
      return outcome;
    } finally {
      clears.get(vm)?.resolve(performance.now() + delayMs);
    }
  };
  return { vms: groups.flat(), inTurn };
}

/** @throws Detached if the user has interrupted the command meanwhile */
async function waitUntil(time: number, { name }: Named, { context, tracker }: ChangeOptions): Promise<void> {
  const ms = time - performance.now();
  if (ms > 0) await tracker.track(`${name} waits for the VMs before it`, () => delay(ms, context.signal));
  if (!await tracker.mayBegin()) throw new Detached({ kind: "waiting" });
}

/** A list has one custom field of each VM, so each field takes a list. */
async function startRules(cluster: Cluster): Promise<(vm: Named) => StartRule> {
  const lists = [START_FIELDS.order, START_FIELDS.delay].map((name) => cluster.vms({ "custom.name": name }));
  const fields = Map.groupBy((await Promise.all(lists)).flat(), ({ uuid }) => uuid);
  return ({ uuid }) => startRuleOf(fields.get(uuid)?.flatMap(({ custom }) => custom ?? []) ?? []);
}
