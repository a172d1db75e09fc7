// SPDX-License-Identifier: GPL-2.0-or-later
import { step } from "../../../lib/features/ha/model/decide/step.ts";
import {
  type Action,
  DEFAULT_HA_SETTINGS,
  type Guest,
  INITIAL_STATE,
  type Observation,
} from "../../../lib/features/ha/model/decide/types.ts";
import {
  DEFAULT_HA_POLICY,
  firstRecord,
  type HaRecord,
  type Incarnation,
} from "../../../lib/model/cluster/ha_record.ts";
import type { LeaseHostState } from "../../../lib/model/lease.ts";

/**
 * Searches all states of two hosts and one VM. The model has no clock: each wait of the core may be over at
 * any moment, and deciding, writing and starting are separate steps in any order. So it
 * finds the races that a simulation in seconds only meets by luck.
 */

/** The generation of the record in each observation. */
const GENERATION = 7;
const NAMES = ["a", "b"] as const;
type Name = (typeof NAMES)[number];

/** The work of one virtxd. */
type Work =
  | { readonly stage: "decided"; readonly action: Action }
  | { readonly stage: "booting" };

interface Host {
  readonly generation: number;
  /** `away` joins again, and `gone` never does. */
  readonly place: "joined" | "away" | "gone";
  readonly guest: Guest;
  /** Whether the VM has run on the other host since the guest here was paused. */
  readonly isOutdated: boolean;
  /** What its sanlock says of the other host. That may be late, but is never early. */
  readonly view: { readonly generation: number; readonly state: LeaseHostState };
  readonly work: Work | null;
}

interface Model extends Readonly<Record<Name, Host>> {
  readonly record: HaRecord;
  readonly holder: Incarnation | null;
  readonly isSplit: boolean;
  readonly faults: number;
}

/** A step, and the state after it, or what it has broken. */
type Move = readonly [label: string, next: Model | string];

export interface Search {
  readonly states: number;
  /** The shortest way to a violation, with that as its last line. */
  readonly counterexample?: readonly string[];
}

/**
 * Checks H2, H4 and H6 in each step. Then checks H3: from each state, without further faults, the hosts can
 * reach one in which the VM has one guest, and its record says so.
 */
export function search(faults: number, core: typeof step = step): Search {
  const host = {
    generation: 1,
    place: "joined",
    isOutdated: false,
    view: { generation: 1, state: "live" },
    work: null,
  } as const;
  const holder = { host: "a", hostGeneration: 1 };
  const record = firstRecord(holder, "running", DEFAULT_HA_POLICY);
  const first: Model = {
    a: { ...host, guest: "running" },
    b: { ...host, guest: "off" },
    record,
    holder,
    isSplit: false,
    faults,
  };
  const nodes = [{ model: first, parent: -1, label: "", before: [] as number[] }];
  const numbers = new Map([[JSON.stringify(first), 0]]);
  const wayTo = (at: number): string[] =>
    at <= 0 ? [] : [...wayTo(nodes[at]?.parent ?? 0), nodes[at]?.label ?? ""];
  for (const [at, { model }] of nodes.entries()) {
    for (
      const [label, next] of NAMES.flatMap((
        name,
      ) => [...progress(model, name, core), ...faultsOf(model, name)])
    ) {
      if (typeof next === "string") {
        return { states: nodes.length, counterexample: [...wayTo(at), label, next] };
      }
      const key = JSON.stringify(next);
      const number = numbers.get(key) ?? nodes.push({ model: next, parent: at, label, before: [] }) - 1;
      numbers.set(key, number);
      if (next.faults === model.faults) nodes[number]?.before.push(at);
    }
  }
  const good = new Set(nodes.flatMap(({ model }, at) => isWell(model) ? [at] : []));
  for (const at of good) for (const before of nodes[at]?.before ?? []) good.add(before);
  const stuck = nodes.findIndex((_, at) => !good.has(at));
  return {
    states: nodes.length,
    ...stuck >= 0 && { counterexample: [...wayTo(stuck), "H3: it never gets well"] },
  };
}

function otherThan(name: Name): Name {
  return name === "a" ? "b" : "a";
}

function isActive({ guest }: Host): boolean {
  return guest === "running" || guest === "paused";
}

function isWell(model: Model): boolean {
  const { host, hostGeneration, phase } = model.record;
  const name = host as Name;
  return isActive(model[name]) && model[name].place === "joined" &&
    model[name].generation === hostGeneration &&
    phase === "running" && !isActive(model[otherThan(name)]);
}

function withHost(model: Model, name: Name, part: Partial<Host>): Model {
  return { ...model, [name]: { ...model[name], ...part } };
}

/** The holder of the lease, unless this host knows that it is dead or has joined again. */
function holderFor(model: Model, name: Name): Incarnation | undefined {
  const { holder } = model, { view } = model[name];
  if (holder === null || model[holder.host as Name].generation > holder.hostGeneration) return undefined;
  return holder.host !== name && view.generation === holder.hostGeneration && view.state === "dead"
    ? undefined
    : holder;
}

function run(model: Model, name: Name): Model | undefined {
  const other = otherThan(name);
  if (model[name].place !== "joined" || holderFor(model, name) !== undefined) return undefined;
  return {
    ...withHost(model, name, { guest: "running", isOutdated: false }),
    [other]: { ...model[other], isOutdated: model[other].guest === "paused" },
    holder: { host: name, hostGeneration: model[name].generation },
  };
}

function* faultsOf(before: Model, name: Name): Generator<Move> {
  const host = before[name];
  if (before.faults === 0 || host.place === "gone") return;
  const model = { ...before, faults: before.faults - 1 };
  const off = { guest: "off", isOutdated: false, work: null } as const;
  yield [`${name} is reset`, withHost(model, name, { ...off, place: "away" })];
  if (model[otherThan(name)].place !== "gone") {
    yield [`${name} dies`, withHost(model, name, { ...off, place: "gone" })];
  }
  if (host.work !== null) yield [`virtxd of ${name} is killed`, withHost(model, name, { work: null })];
  if (name === "a" && !model.isSplit) yield ["the network splits", { ...model, isSplit: true }];
  if (host.place !== "joined") return;
  const guest = host.guest === "running" ? "shutdown" : host.guest;
  yield [`${name} loses its lease`, withHost(model, name, { place: "away", guest })];
  if (host.guest === "running") {
    yield [`the guest on ${name} crashes`, { ...withHost(model, name, { guest: "off" }), holder: null }];
    yield [`the guest on ${name} is paused`, { ...withHost(model, name, { guest: "paused" }), holder: null }];
  } else if (model[otherThan(name)].guest !== "paused") {
    const started = run(model, name);
    if (started !== undefined) yield [`virsh starts or resumes it on ${name}`, started];
  }
}

function* progress(model: Model, name: Name, core: typeof step): Generator<Move> {
  const host = model[name], other = model[otherThan(name)], { work } = host;
  if (host.place === "away") {
    const view = { generation: other.generation, state: "unknown" } as const;
    yield [
      `${name} joins`,
      withHost(model, name, { place: "joined", generation: host.generation + 1, view }),
    ];
  }
  if (work?.stage === "booting") {
    const idle = withHost(model, name, { work: null });
    const started = model.record.host === name && !isActive(host) ? run(idle, name) : undefined;
    yield started ? [`${name} starts it`, started] : [`${name} fails to start it`, idle];
  } else if (work?.stage === "decided") {
    const idle = withHost(model, name, { work: null });
    yield [`${name} carries out: ${work.action.why}`, carryOut(idle, name, work.action)];
  }
  if (host.place !== "joined") return;
  const state = other.place === "joined" ? "live" : host.view.state === "live" ? "failing" : "dead";
  const view = { generation: other.generation, state } as const;
  yield [`${name} sees the other one ${state}`, withHost(model, name, { view })];
  const action = work === null && decision(model, name, core);
  if (action) yield [`${name} decides`, withHost(model, name, { work: { stage: "decided", action } })];
}

function carryOut(model: Model, name: Name, action: Action): Model | string {
  const { record } = model;
  if (action.generation !== GENERATION) return "H6: the action is not bound to the record that was read";
  if (action.kind === "shutdown") return "H4: a guest is shut down that nobody has evicted";
  if (action.kind === "stop") {
    if (model[name].guest !== "paused") return model;
    if (record.host === name && !model[name].isOutdated) return "H4: a guest is ended that is not outdated";
    return withHost(model, name, { guest: "off", isOutdated: false });
  }
  const owner = model[record.host as Name];
  const isWithOwner = owner.place === "joined" && owner.generation === record.hostGeneration;
  if (action.kind === "record" && action.change === "claimed" && record.phase === "running" && isWithOwner) {
    return "H2: the host of the record has not lost the VM";
  }
  if (action.record.desired === "stopped") return "H3: nobody has shut the VM down";
  // These counters only lengthen waits, or end them for good. Without them the model is finite.
  const next = { ...model, record: { ...action.record, crashes: 0, lostHosts: [], rounds: 0 } };
  // What the other host has decided would fail at the compare-and-set.
  const { work } = model[otherThan(name)];
  const left: Work | null = work === null || work.stage === "booting" ? work : null;
  const told = withHost(next, otherThan(name), { work: left });
  return action.kind === "start" ? withHost(told, name, { work: { stage: "booting" } }) : told;
}

/** The first action of the core, if nothing changes while it waits. */
function decision(model: Model, name: Name, core: typeof step): Action | undefined {
  const host = model[name], other = otherThan(name);
  const common = { isInMaintenance: false };
  const isHeard = !model.isSplit && model[other].place !== "gone";
  const observation: Observation = {
    self: name,
    member: { generation: host.generation, joinedAt: 0 },
    hosts: [
      { ...common, uuid: name, name, serf: "alive", lease: undefined },
      { ...common, uuid: other, name: other, serf: isHeard ? "alive" : "failed", lease: host.view },
    ],
    vms: [{
      uuid: "vm",
      name: "vm",
      record: model.record,
      generation: GENERATION,
      guest: host.guest,
      isBusy: false,
      holder: holderFor(model, name),
    }],
    timing: { ioTimeoutS: 2, fireTimeoutS: 30 },
    settings: DEFAULT_HA_SETTINGS,
    placer: () => ({ rank: (_, among) => ({ hosts: among.toSorted(), reasons: new Map() }), reserve() {} }),
  };
  for (let state = INITIAL_STATE; state.wakeAt < Infinity;) {
    const result = core(state, observation, state.wakeAt);
    if (result.actions.length > 0) return result.actions[0];
    state = result.state;
  }
}
