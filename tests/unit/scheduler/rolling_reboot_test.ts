// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import type { Drain } from "../../../lib/model/cluster/drain.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import type { RebootedHosts } from "../../../lib/scheduler/reboot/hosts.ts";
import { RollingReboots } from "../../../lib/scheduler/reboot/rolling_reboots.ts";
import { faultOf } from "../../../lib/scheduler/reboot/status.ts";
import { type RollingReboot, RollingRebootOptionsSchema } from "../../../lib/wire/rolling_reboot.ts";

const MINUTE_MS = 60_000;
const ALL = RollingRebootOptionsSchema.parse({});

/** Hosts a, b and c with scripted drains. Host a is asked, and looks again at each `tick`. */
function site() {
  let now = 1_000_000;
  let record: RollingReboot | undefined;
  let waiting: (() => void)[] = [];
  const drains = new Map<string, Drain>();
  const state = { begun: [] as string[], down: new Set<string>(), maintenance: new Set<string>(), stays: "" };
  const hosts: RebootedHosts = {
    self: "a",
    all: () => ["a", "b", "c"].map((host) => ({ host, name: host })),
    whyUnfit: (host) => state.down.has(host) ? "it is not active" : undefined,
    isInMaintenance: (host) => Promise.resolve(state.maintenance.has(host)),
    preview(host) {
      const vm = {
        vm: "1",
        name: "db",
        state: "stayed",
        host,
        reason: "no room",
        interrupted: false,
      } as const;
      return Promise.resolve(host === state.stays ? [vm] : []);
    },
    drain(host, options, by) {
      state.begun.push(host);
      drains.set(host, {
        phase: "draining",
        options,
        by,
        started: now,
        ended: 0,
        bringback: true,
        problem: "",
        vms: [],
      });
      return Promise.resolve();
    },
    lastDrain: (host) =>
      state.down.has(host)
        ? Promise.reject(new VirtxError("unreachable", "it does not answer"))
        : Promise.resolve(drains.get(host)),
  };
  const revoked = new Set<string>();
  const open = (self = "a") =>
    new RollingReboots({
      records: {
        of: () => Promise.resolve(record),
        change: (_name, edit) => Promise.try(() => record = edit(record)),
      },
      hosts: { ...hosts, self },
      currentUser: (user) => revoked.has(user.login?.token ?? "") ? undefined : user,
      clock: () => now,
      pause: () => new Promise((resolve) => waiting.push(resolve)),
      stopped: new AbortController().signal,
      log: silentLogger,
    });
  const settle = () => new Promise((resolve) => setTimeout(resolve));
  return {
    ...state,
    state,
    open,
    revoked,
    drains,
    states: () =>
      `${record?.state}: ${record?.hosts.map(({ host, state }) => `${host} ${state}`).join(", ")}`,
    fault: () => record && faultOf(record, now)?.reason.toString(),
    change: (host: string, fields: Partial<Drain>) =>
      drains.set(host, { ...drains.get(host) as Drain, ...fields }),
    /** Ends the process that coordinates. */
    kill: () => waiting = [],
    async tick(times = 4, ms = 1_000) {
      for (let count = 0; count < times; count++) {
        await settle();
        now += ms;
        for (const resume of waiting.splice(0)) resume();
      }
      await settle();
    },
  };
}

Deno.test("hosts reboot in turn, the one that was asked last", async () => {
  const { open, tick, change, states, begun, down, fault } = site();
  await open().begin(ALL, "ada");
  await tick();
  assert.equal(states(), "running: b draining, c waiting, a waiting");
  await assert.rejects(open("c").begin(ALL, "bob"), /rolling reboot by ada is in progress/);
  down.add("b");
  await tick(10, MINUTE_MS);
  down.delete("b");
  for (const host of ["b", "c", "a"]) {
    assert.equal(begun.at(-1), host);
    change(host, { phase: "resumed" });
    await tick();
  }
  assert.deepEqual(
    [states(), begun, fault()],
    ["completed: b done, c done, a done", ["b", "c", "a"], undefined],
  );
});

Deno.test("an attended reboot begins no host that its client has not allowed", async () => {
  const { open, tick, change, states, begun, fault } = site();
  const { id } = await open().begin({ ...ALL, attended: true }, "ada");
  await tick();
  change("b", { phase: "resumed" });
  await tick(5, 10_000);
  assert.equal(states(), "running: b done, c waiting, a waiting");
  await assert.rejects(open("c").allow("another", 3), /not the latest/);
  await open("c").allow(id, 2);
  await tick();
  change("c", { phase: "resumed" });
  await tick(5, 10_000);
  assert.equal(states(), "running: b done, c done, a waiting");
  await tick(1, MINUTE_MS);
  assert.deepEqual(
    [states(), begun, fault()],
    ["cancelled: b done, c done, a waiting", ["b", "c"], undefined],
  );
});

Deno.test("a coordinator that ends at any step goes on, and reboots no host twice", async () => {
  for (const ticks of [0, 1, 2, 3]) {
    const { open, tick, change, kill, states, begun } = site();
    await open().begin({ ...ALL, hosts: ["a", "b"] }, "ada");
    await tick(ticks);
    kill();
    open("b").follow();
    open().follow();
    for (const host of ["a", "b"]) {
      await tick();
      change(host, { phase: "resumed" });
    }
    await tick();
    assert.deepEqual([states(), begun], ["completed: a done, b done", ["a", "b"]]);
  }
});

Deno.test("a drain that began before it could be recorded is not begun again", async () => {
  const { open, tick, kill, drains, begun, states } = site();
  const { options } = await open().begin({ ...ALL, hosts: ["a"] }, "ada");
  await tick(0);
  assert.equal(states(), "running: a starting");
  kill();
  drains.set("a", {
    phase: "resumed",
    options,
    by: "ada",
    started: 5,
    ended: 6,
    bringback: true,
    problem: "",
    vms: [],
  });
  open().follow();
  await tick();
  assert.deepEqual([states(), begun], ["completed: a done", []]);
});

Deno.test("nothing begins that is known to stop half-way", async () => {
  const { open, state, begun } = site();
  state.stays = "c";
  await assert.rejects(open().begin(ALL, "ada"), /host "c": db would stay there \(no room\)/);
  state.stays = "";
  state.maintenance.add("c");
  await assert.rejects(open().begin(ALL, "ada"), /host "c": it is in maintenance/);
  await open().plan({ ...ALL, endmaintenance: true }, "ada");
  state.down.add("b");
  await assert.rejects(open().begin({ ...ALL, hosts: ["b"] }, "ada"), /host "b": it is not active/);
  await assert.rejects(open().begin({ ...ALL, hosts: ["x"] }, "ada"), { code: "no_such_host" });
  assert.deepEqual(begun, []);
});

Deno.test("the first failure ends it, and is a problem until it is dismissed", async () => {
  type Site = ReturnType<typeof site>;
  const off = { vm: "1", name: "db", state: "stopped", host: "b", reason: "", interrupted: true } as const;
  const cases: readonly (readonly [RegExp, (site: Site) => unknown])[] = [
    [/"b": it cannot reboot/, ({ change }) => change("b", { phase: "drained", problem: "it cannot reboot" })],
    [/"b": db did not start again/, ({ change }) => change("b", { phase: "resumed", vms: [off] })],
    [/"b": it does not answer/, ({ down }) => down.add("b")],
    [
      /"b": bob has ended/,
      ({ change }) => change("b", { by: "bob", options: { ...ALL, purpose: "upgrade", reboot: false } }),
    ],
    [
      /"c": it is in maintenance/,
      ({ change, maintenance }) => [maintenance.add("c"), change("b", { phase: "resumed" })],
    ],
    [/"c": it waited for "a"/, ({ change, down }) => [down.add("a"), change("b", { phase: "resumed" })]],
  ];
  for (const [why, happen] of cases) {
    const scene = site();
    await scene.open().begin(ALL, "ada");
    await scene.tick();
    happen(scene);
    await scene.tick(25, MINUTE_MS);
    assert.match(scene.fault() ?? "", why);
    assert.deepEqual(scene.begun, ["b"]);
    await scene.open("c").cancel();
    assert.equal(scene.fault(), undefined);
  }
});

Deno.test("no further host reboots after a cancellation, or after a long absence of the coordinator", async () => {
  for (const isCancelled of [true, false]) {
    const { open, tick, change, kill, begun, fault } = site();
    await open().begin(ALL, "ada");
    await tick();
    if (isCancelled) await open("c").cancel();
    else {
      kill();
      await tick(1, 120 * MINUTE_MS);
      assert.match(fault() ?? "", /no progress/);
      open().follow();
    }
    change("b", { phase: "resumed" });
    await tick();
    assert.deepEqual([(await open().last()).state, begun], [isCancelled ? "cancelled" : "failed", ["b"]]);
  }
});

Deno.test("after a cancellation, no other host reboots until the current one has finished", async () => {
  const { open, tick, change, down } = site();
  const next = () => open("c").plan({ ...ALL, hosts: ["c"], endmaintenance: true }, "bob");
  await open().begin(ALL, "ada");
  await tick();
  await open().cancel();
  await assert.rejects(next(), /"b" has not finished/);
  down.add("b");
  await assert.rejects(next(), /"b" has not finished/);
  down.delete("b");
  change("b", { phase: "resumed" });
  assert.equal((await next()).length, 1);
});

Deno.test("a rolling reboot finishes its host, but begins no other, once its administrator is gone", async () => {
  const { open, tick, change, states, revoked } = site();
  await open().begin(ALL, "ada", { token: "1" });
  await tick();
  revoked.add("1");
  await tick();
  assert.equal(states(), "running: b draining, c waiting, a waiting");
  change("b", { phase: "resumed" });
  await tick();
  assert.equal(states(), "failed: b done, c waiting, a waiting");
  const shown = await open().last();
  assert.match(shown.problem, /"ada", who began it, is no longer an administrator/);
  assert.ok(!("login" in shown));
});
