// SPDX-License-Identifier: GPL-2.0-or-later
/** A host for the dry run of a drain. It asks the real targets, and makes each change only in memory. */
import { silentLogger } from "../../diagnostics/log.ts";
import { Runstate } from "../../model/enums.ts";
import { joinedMessages, msg, withFields } from "../../model/message.ts";
import type { MigrationObstacle, MigrationVerdict } from "../../model/vm.ts";
import { isRule, type PlacementHost, type PlacementVm } from "../../placement/facts.ts";
import { Placement } from "../../placement/placement.ts";
import { Final } from "./job.ts";
import type { DrainedHost, OwnVm } from "./ports.ts";

const DRAINED = { code: "maintenance", message: "it is being drained" };

export interface PlacementFacts {
  readonly hosts: readonly PlacementHost[];
  readonly vms: readonly PlacementVm[];
}

/**
 * Every change succeeds at once, so its clock stands still. Each VM that moves takes its room from the later
 * ones. Nothing of `real` is passed on, so that a port which is added later cannot change a VM by mistake.
 */
export function simulatedHost(real: DrainedHost, facts: PlacementFacts): DrainedHost {
  const placement = new Placement(facts.hosts, facts.vms);
  placement.close([real.uuid], DRAINED);
  const known = new Map(facts.vms.map((vm) => [vm.uuid, vm]));
  const here = new Map(real.vms().map((vm) => [vm.uuid, vm]));
  const departed = new Map<string, OwnVm & { readonly host: string }>();
  const answers = new Map<string, Promise<readonly MigrationVerdict[]>>();
  const done = (): Promise<void> => Promise.resolve();

  const needsOf = (uuid: string): PlacementVm => {
    const needs = known.get(uuid);
    if (needs === undefined) throw new Final(msg`its definition is not known`);
    return { ...needs, bound: undefined };
  };
  const setState = (uuid: string, runstate: Runstate): Promise<void> => {
    const vm = here.get(uuid);
    if (vm) here.set(uuid, { ...vm, runstate });
    return done();
  };

  return {
    uuid: real.uuid,
    others: { areKnown: true, ask: () => Promise.resolve(undefined) },
    clock: () => 0,
    monotonic: () => 0,
    log: { ...silentLogger, defect: (...details) => real.log.defect(...details) },
    pause: done,
    nameOf: (host) => real.nameOf(host),
    vms: () => [...here.values()],
    vm: (uuid) => here.get(uuid),
    activity: () => real.activity(),
    isCordoned: () => true,
    find(uuid) {
      const vm = here.get(uuid) ?? departed.get(uuid);
      return vm && { host: departed.get(uuid)?.host ?? real.uuid, runstate: vm.runstate, isMoving: false };
    },
    departures: () => new Map(),
    lastFailure: () => Promise.resolve(""),
    isPersistent: (uuid) => real.isPersistent(uuid),
    async targets(uuid, isLive, options) {
      const question = JSON.stringify([uuid, isLive, options]);
      const verdicts = await answers.getOrInsertComputed(question, () => real.targets(uuid, isLive, options));
      const asked = new Set(verdicts.map(({ host }) => host));
      const refused = new Map(verdicts.flatMap(refusalIn));
      return placement.rank({ ...needsOf(uuid), ignoresMemory: options.ignore_memory, refused })
        .filter(({ host }) => asked.has(host));
    },
    migrate(uuid, { host }) {
      placement.move(needsOf(uuid), host);
      const vm = here.get(uuid);
      if (vm) departed.set(uuid, { ...vm, host });
      here.delete(uuid);
      return Promise.resolve({ ended: done() });
    },
    interrupt: () => new DisposableStack(),
    owe: done,
    oweNow: done,
    repaid: done,
    shutDown: (uuid) => setState(uuid, Runstate.poweroff),
    start: (uuid) => setState(uuid, Runstate.running),
  };
}

/**
 * What a host has against a VM. Its rules are left out, because they look different once the host is closed.
 */
function refusalIn({ host, obstacles }: MigrationVerdict): [string, MigrationObstacle][] {
  const hard = obstacles.filter((obstacle) => !obstacle.soft && !isRule(obstacle));
  const message = withFields("message", joinedMessages(hard, ", and "));
  return hard[0] ? [[host, { code: hard[0].code, ...message }]] : [];
}
