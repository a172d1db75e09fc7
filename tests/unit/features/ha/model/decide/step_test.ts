// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { step } from "../../../../../../lib/features/ha/model/decide/step.ts";
import {
  DEFAULT_HA_SETTINGS,
  type HostView,
  INITIAL_STATE,
  type Observation,
  type VmView,
} from "../../../../../../lib/features/ha/model/decide/types.ts";
import { DEFAULT_HA_POLICY, firstRecord, HA_PHASES } from "../../../../../../lib/model/cluster/ha_record.ts";
import { LEASE_HOST_STATES } from "../../../../../../lib/model/lease.ts";
import { deepFreeze } from "../../../../../../lib/std/freeze.ts";

const COMMON = {
  self: "a",
  timing: { ioTimeoutS: 2, fireTimeoutS: 30 },
  settings: DEFAULT_HA_SETTINGS,
  placer: () => ({
    rank: (_: string, hosts: readonly string[]) => ({ hosts, reasons: new Map() }),
    reserve() {},
  }),
};
const VM: VmView = {
  uuid: "vm",
  name: "db1",
  record: firstRecord({ host: "b", hostGeneration: 1 }, "running", DEFAULT_HA_POLICY),
  generation: 1,
  guest: "off",
  isBusy: false,
};

/** What host a sees of host b, which has the VM. */
function seeing(b: Partial<HostView>, vm: Partial<VmView> = {}): Observation {
  const host = { serf: "alive", lease: { state: "live", generation: 1 }, isInMaintenance: false } as const;
  const hosts = [{ ...host, uuid: "a", name: "virt1" }, { ...host, uuid: "b", name: "virt2", ...b }];
  return { ...COMMON, member: { generation: 1, joinedAt: undefined }, hosts, vms: [{ ...VM, ...vm }] };
}

Deno.test("a host that loses its power is isolated, then suspect with a countdown, then dead", () => {
  let state = INITIAL_STATE;
  const look = (now: number, lease: (typeof LEASE_HOST_STATES)[number]) => {
    const result = step(state, seeing({ serf: "failed", lease: { state: lease, generation: 1 } }), now);
    state = result.state;
    const { state: called, since, next, proof } = state.hosts.get("b") ?? {};
    return [called, since, next?.at, proof, result.actions.length];
  };
  assert.deepEqual(look(6_000, "live"), ["isolated", 6_000, undefined, undefined, 0]);
  assert.deepEqual(look(16_000, "failing"), ["suspect", 16_000, 47_000, undefined, 0]);
  assert.deepEqual(look(30_000, "failing"), ["suspect", 16_000, 47_000, undefined, 0]);
  assert.deepEqual(look(46_000, "dead"), ["suspect", 16_000, 47_000, undefined, 0]);
  assert.deepEqual(look(47_000, "dead"), ["dead", 47_000, undefined, "lease", 1]);
});

Deno.test("a host restarts its own VM after the lockspace was made anew, and others wait", () => {
  const actionsFor = (host: string) =>
    step(INITIAL_STATE, seeing({}, { record: { ...VM.record, host, hostGeneration: 9 } }), 0).actions.length;
  assert.deepEqual([actionsFor("a"), actionsFor("b")], [1, 0]);
});

const maybe = <T>(value: fc.Arbitrary<T>) => fc.option(value, { nil: undefined, freq: 2 });
const name = fc.constantFrom("a", "b", "c"), generation = fc.nat(3), count = fc.oneof(fc.nat(4), fc.nat());
const OBSERVATION: fc.Arbitrary<Observation> = fc.record({
  member: fc.option(fc.record({ generation, joinedAt: maybe(fc.nat(9_000)) }), { nil: undefined }),
  frozenUntil: maybe(fc.nat(400_000)),
  hosts: fc.array(
    fc.record({
      uuid: name,
      name,
      serf: fc.constantFrom("alive", "alive", "failed", "left"),
      lease: maybe(fc.record({ state: fc.constantFrom(...LEASE_HOST_STATES), generation })),
      isInMaintenance: fc.boolean(),
      testimony: maybe(
        fc.record({ proof: fc.constantFrom("fence", "administrator"), hostGeneration: generation }),
      ),
    }),
    { maxLength: 4 },
  ),
  vms: fc.uniqueArray(
    fc.record({
      uuid: name,
      name,
      generation,
      guest: fc.constantFrom("running", "unleased", "paused", "shutdown", "migrated", "off", "unknown"),
      isBusy: fc.constantFrom(false, false, true),
      holder: maybe(fc.record({ host: name, hostGeneration: generation })),
      migratingTo: maybe(name),
      record: fc.record({
        host: name,
        hostGeneration: generation,
        policy: fc.record({ priority: count, order: count, maxRestarts: count, maxHostLosses: count }),
        desired: fc.constantFrom("running", "running", "stopped"),
        phase: fc.constantFrom(...HA_PHASES),
        formerHosts: fc.array(name, { maxLength: 2 }),
        avoid: fc.array(name, { maxLength: 2 }),
        lostHosts: fc.array(name, { maxLength: 2 }),
        attempts: count,
        rounds: count,
        crashes: count,
        eviction: maybe(fc.record({
          host: name,
          hostGeneration: generation,
          by: name,
          at: count,
          graceMs: count,
          avoid: fc.array(name, { maxLength: 2 }),
          isBegun: fc.boolean(),
        })),
      }),
    }),
    { selector: ({ uuid }) => uuid },
  ),
}).map((parts) => ({ ...COMMON, ...parts }));

Deno.test("the core decides on any observation, even a contradictory one, and keeps its limits", async () => {
  await fc.assert(
    fc.property(OBSERVATION, (observation) => {
      deepFreeze(observation);
      let state = INITIAL_STATE;
      for (const now of [0, 5_000, 500_000]) {
        const result = step(state, observation, now);
        state = result.state;
        assert.ok(state.wakeAt > now);
        assert.equal(state.vms.size, observation.vms.length);
        assert.equal(new Set(result.actions.map(({ vm }) => vm)).size, result.actions.length);
        for (const action of result.actions) {
          const vm = observation.vms.find(({ uuid }) => uuid === action.vm);
          assert.ok(observation.member && vm && !vm.isBusy && action.generation === vm.generation);
          if (action.kind === "stop") assert.ok(vm.guest === "paused" || vm.guest === "unleased");
          else if (action.kind === "shutdown") {
            assert.ok(vm.record.eviction?.isBegun && vm.record.host === "a");
          } else if (action.kind === "start" || action.change === "claimed") {
            assert.ok(vm.record.desired === "running" && now >= (observation.frozenUntil ?? 0));
          }
        }
      }
    }),
    { numRuns: 2_000, seed: 1 },
  );
});

/** When host a starts app, if db on host b has these records from these seconds on. */
function startOfApp(
  course: Readonly<Record<number, Partial<VmView["record"]>>>,
  haOrder: number = 0,
): number {
  const claimed = {
    ...VM.record,
    host: "a",
    phase: "claimed",
    policy: { ...DEFAULT_HA_POLICY, order: haOrder },
  } as const;
  const app = { ...VM, uuid: "app", name: "app", record: claimed, startRule: { order: 2, delayMs: 0 } };
  let state = INITIAL_STATE;
  let record = VM.record;
  for (let second = 0; second < 1_000; second++) {
    record = { ...record, ...course[second] };
    const db = { ...VM, record, startRule: { order: 1, delayMs: 200_000 } };
    const result = step(state, { ...seeing({}), vms: [app, db] }, 1_000 * second);
    if (result.actions.some(({ kind, vm }) => kind === "start" && vm === "app")) return second;
    state = result.state;
  }
  return Infinity;
}

Deno.test("among equal HA orders, a VM waits for the start order and delay, but not for a failure", () => {
  const starting = { phase: "starting", attempts: 1 } as const;
  const restarted = { 0: starting, 5: { phase: "running" } } as const;
  assert.equal(startOfApp(restarted), 205);
  assert.equal(startOfApp({}), 0, "db was never down");
  assert.equal(startOfApp(restarted, -1), 0, "the HA order comes first");
  assert.equal(startOfApp({ 0: starting, 4: { attempts: 2 } }), 4, "its start has failed");
  assert.equal(startOfApp({ 0: { ...starting, avoid: ["c"] } }), 0, "it has failed on another host");
  assert.equal(startOfApp({ ...restarted, 9: { phase: "claimed", crashes: 1 } }), 9, "it has crashed");
  assert.equal(startOfApp({ 0: starting }), 120, "its start hangs");
});
