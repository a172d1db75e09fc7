// SPDX-License-Identifier: GPL-2.0-or-later
import type { DrainedVm, DrainOptions } from "../../model/cluster/drain.ts";
import { VirtxError } from "../../model/error.ts";
import { type MessageLike, msg } from "../../model/message.ts";
import type { MigrationObstacle, MigrationVerdict } from "../../model/vm.ts";
import { isRule, type PlacementHost, type PlacementVm } from "../../placement/facts.ts";
import { Placement } from "../../placement/placement.ts";
import { inOrder, isOff, waiting } from "./evacuation.ts";
import { changedEntry, type EntryChange, reasonOf } from "./job.ts";
import { noTarget, objectionToShutdown, targetsFor } from "./policy.ts";
import type { DrainedHost, OwnVm } from "./ports.ts";

const DRAINED = { code: "maintenance", message: "it is being drained" };

/**
 * The outcome that each VM of a host would have, in the order of a drain. The targets are really asked, and
 * each VM takes the room that it needs from the later ones. Whether a guest writes too fast only shows later.
 */
export async function preview(
  host: DrainedHost,
  facts: { readonly hosts: readonly PlacementHost[]; readonly vms: readonly PlacementVm[] },
  options: DrainOptions,
): Promise<DrainedVm[]> {
  const placement = new Placement(facts.hosts, facts.vms);
  const known = new Map(facts.vms.map((vm) => [vm.uuid, vm]));
  using _closed = placement.close([host.uuid], DRAINED);

  /** Books the best target. Returns it, or why there is none. */
  const book = async (
    { uuid }: OwnVm,
    isLive: boolean,
  ): Promise<{ target?: string; reason: MessageLike }> => {
    try {
      const { verdicts } = await targetsFor(host, uuid, isLive, options);
      const needs = known.get(uuid);
      if (needs === undefined) return { reason: msg`its definition is not known` };
      const asked = new Set(verdicts.map(({ host }) => host));
      const vm = {
        ...needs,
        bound: undefined,
        ignoresMemory: options.ignore_memory,
        refused: new Map(verdicts.flatMap(refusalIn)),
      };
      const ranked = placement.rank(vm).filter(({ host }) => asked.has(host));
      if (!ranked[0]?.fits) return { reason: noTarget(ranked) };
      placement.move(vm, ranked[0].host);
      return { target: ranked[0].host, reason: "" };
    } catch (error) {
      if (error instanceof VirtxError) return { reason: reasonOf(error) };
      throw error;
    }
  };

  const outcomeOf = async (own: OwnVm): Promise<EntryChange> => {
    if (isOff(own) && options.purpose === "upgrade") return { state: "off" };
    const { target, reason } = await book(own, !isOff(own));
    if (target !== undefined) return { state: "moved", host: target };
    if (isOff(own)) return { state: "off", reason };
    const objection = await objectionToShutdown(host, own, options);
    if (objection !== undefined) return { state: "stayed", reason: msg`${reason}; ${objection}` };
    const cold = await book(own, false);
    return cold.target === undefined
      ? { state: "stopped", reason }
      : { state: "restarted", host: cold.target, reason };
  };

  const outcomes: DrainedVm[] = [];
  for (const own of inOrder(host.vms())) {
    outcomes.push(changedEntry(waiting(own, host.uuid), await outcomeOf(own)));
  }
  return outcomes;
}

/**
 * What a host has against a VM. Its rules are left out, because they look different once the host is closed.
 */
function refusalIn({ host, obstacles }: MigrationVerdict): [string, MigrationObstacle][] {
  const hard = obstacles.filter((obstacle) => !obstacle.soft && !isRule(obstacle));
  const message = hard.map(({ message }) => message).join(", and ");
  return hard[0] ? [[host, { code: hard[0].code, message }]] : [];
}
