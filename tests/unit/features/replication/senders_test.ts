// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { DEFAULT_SETTINGS } from "../../../../lib/features/replication/model/settings.ts";
import type { Replication } from "../../../../lib/features/replication/schema/objects.ts";
import type { Site } from "../../../../lib/features/replication/server/common/site.ts";
import type { Remotes } from "../../../../lib/features/replication/server/remotes/remotes.ts";
import type { CycleResult, runCycle } from "../../../../lib/features/replication/server/source/cycle.ts";
import { presenceAtRemotes } from "../../../../lib/features/replication/server/source/presence.ts";
import { Senders } from "../../../../lib/features/replication/server/source/senders.ts";
import { faultsOf, sourceStatus } from "../../../../lib/features/replication/server/status.ts";
import { Handovers } from "../../../../lib/features/replication/server/source/handovers.ts";
import { Runstate } from "../../../../lib/model/enums.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { delay } from "../../../../lib/std/delay.ts";
import { systemTimers } from "../../../../lib/std/timers.ts";
import type { WorkRequest } from "../../../../lib/vm/queue/entry.ts";
import { replaced } from "../../../support/cli_in_process.ts";
import { VmQueue } from "../../../../lib/vm/queue/queue.ts";

/** The records of replicated VMs, and hosts whose cycles only succeed or fail. */
function scene(vms: readonly string[]) {
  const settings = { ...DEFAULT_SETTINGS, every: 30, verify: 0 };
  const records = new Map(vms.map((vm): [string, Replication] => [
    vm,
    { vm, name: vm, remote: "far", role: "source", generation: 1, settings, isArmed: true },
  ]));
  const shared = {
    now: 1e12,
    error: undefined as VirtxError | undefined,
    onSession: undefined as (() => void) | undefined,
    isDeleted: false,
    warnings: 0,
    writes: 0,
  };
  function host() {
    const here = new Set(vms);
    const queue = new VmQueue({ timers: systemTimers });
    const site = {
      queue,
      clock: () => shared.now,
      log: { ...silentLogger, warn: () => shared.warnings++ },
      monitor: { domain: (vm: string) => here.has(vm) ? {} : undefined },
      storage: { pools: { mounted: () => new Map() } },
      work: {
        closing: new AbortController().signal,
        awaited: (work: unknown) => work,
        queued: (vm: string, _verb: string, request: WorkRequest, task: () => Promise<unknown>) =>
          queue.run(vm, request, task),
      },
      replications: {
        of: (vm: string) => Promise.resolve(records.get(vm)),
        change(vm: string, change: (now: Replication | undefined) => Replication) {
          shared.writes++;
          return Promise.resolve(records.set(vm, change(records.get(vm))).get(vm));
        },
      },
    } as unknown as Site;
    const cycle: typeof runCycle = async (_site, _remotes, { vm }, { signal, onNoPoint }) => {
      if (shared.isDeleted) onNoPoint();
      if (shared.error) throw shared.error;
      shared.onSession?.();
      const result = { taken: shared.now, obstacle: "" } as CycleResult;
      return await queue.run(
        vm,
        { kind: "capture", origin: "schedule", signal },
        () => Promise.resolve(result),
      );
    };
    const senders = new Senders(site, {} as Remotes, undefined, cycle);
    function status(vm: string) {
      const record = records.get(vm) ?? assert.fail();
      return sourceStatus(record, senders.stateOf(record), shared.now);
    }
    async function tick(): Promise<void> {
      senders.runDue([...records.values()].filter(({ vm }) => here.has(vm)));
      await delay(1);
    }
    const problems = (vm: string) =>
      Array.from(faultsOf(site, [status(vm)], []).values(), ({ reason }) => `${reason}`);
    return { here, queue, senders, status, tick, problems };
  }
  return { shared, host };
}

Deno.test("cycles that wait for backups are no errors, and hold up no other VM", async () => {
  const busy = Array.from({ length: 10 }, (_, index) => `busy${index}`);
  const { shared, host } = scene([...busy, "free"]);
  const { queue, status, tick, problems } = host();
  const backups = busy.map((vm) => queue.hold(vm, { kind: "backup", origin: "schedule" }));
  await tick();
  assert.equal(status("free").synced, shared.now);
  assert.deepEqual([status("busy0").activity, status("busy0").error], ["waiting for a backup", ""]);
  assert.deepEqual(problems("busy0"), []);
  shared.now += 600_000;
  assert.deepEqual(problems("busy0"), [
    'the replica of "busy0" is not being updated; it is waiting for a backup',
  ]);
  for (const backup of backups) backup[Symbol.dispose]();
  await delay(1);
  assert.deepEqual([status("busy9").synced, status("busy9").activity, shared.warnings], [shared.now, "", 0]);
});

Deno.test("a cycle's collision is neither an error nor a warning, unlike its failure", async () => {
  const cases = [["vm_busy", "", 0], ["no_such_vm", "", 0], ["unreachable", "no", 1]] as const;
  for (const [code, error, warnings] of cases) {
    const { shared, host } = scene(["web"]);
    const { status, tick } = host();
    shared.error = new VirtxError(code, "no");
    await tick();
    assert.deepEqual([status("web").error, shared.warnings], [error, warnings]);
  }
});

Deno.test("a replica's age follows its VM to another host, and regular cycles store nothing", async () => {
  const { shared, host } = scene(["web"]);
  const first = host();
  await first.tick();
  await first.tick();
  const synced = shared.now;
  assert.equal(shared.writes, 0);
  first.here.delete("web");
  await first.tick();

  const second = host();
  shared.error = new VirtxError("unreachable", "no line");
  shared.now += 360_000;
  await second.tick();
  assert.equal(second.status("web").synced, synced);
  assert.deepEqual(second.problems("web"), ['the replica of "web" is 6 minutes old: no line']);

  const third = host();
  shared.error = undefined;
  await third.tick();
  await third.tick();
  assert.equal(host().status("web").synced, 0, "an outdated time would make it late after a restart");
});

Deno.test("a replica that was deleted at its remote has no age until it is copied again", async () => {
  const { shared, host } = scene(["web"]);
  const { senders, status, tick } = host();
  await tick();
  shared.isDeleted = true;
  shared.error = new VirtxError("unreachable", "no line");
  await assert.rejects(senders.sync("web"));
  assert.deepEqual([status("web").synced, status("web").late], [0, false]);
  shared.error = undefined;
  await senders.sync("web");
  assert.equal(status("web").synced, shared.now);
});

Deno.test("only a remote's own answer confirms a replica", async () => {
  const { record } = scene(["web"]).host().status("web");
  const answers = {
    kept: { role: "replica", generation: 1 },
    deleted: { role: "none", generation: 0 },
    promoted: { role: "source", generation: 2 },
  } as const;
  const ask = ({ vm }: Replication) =>
    vm in answers
      ? Promise.resolve(Object(answers)[vm])
      : Promise.reject(new VirtxError("unreachable", "no"));
  const records = [...Object.keys(answers), "silent"].map((vm) => ({ ...record, vm, remote: vm }));
  const found = await presenceAtRemotes({ ask }, [...records, { ...record, isArmed: false }]);
  assert.deepEqual(
    Object.fromEntries(found),
    { kept: "present", deleted: "absent", promoted: "unknown", silent: "unknown", web: "absent" },
  );
});

Deno.test("the check of a switchover refuses a VM with a managed save image", async () => {
  const { senders, status } = scene(["web"]).host();
  const site = {
    vms: {
      find: () => ({ runstate: Runstate.poweroff }),
      what: () => "switch over web",
      nameOf: () => "web",
    },
    replications: { of: () => Promise.resolve(status("web").record) },
    work: { requireFree() {} },
    hypervisor: { kept: () => Promise.resolve({ managedSave: true }) },
  } as unknown as Site;
  await assert.rejects(new Handovers(site, {} as Remotes, senders).check("web", {}), /managed save image/);
});

Deno.test("a cycle gives up its session if long work takes its VM before the capture", async () => {
  const { shared, host } = scene(["web"]);
  const { queue, status, tick } = host();
  let clone: Disposable | undefined;
  shared.onSession = () => clone ??= queue.hold("web", { kind: "clone", origin: "schedule" });
  await tick();
  await tick();
  assert.ok(queue.has("web", "replication"), "a short wait keeps it");
  const later = performance.now() + 31_000;
  using _now = replaced(performance, "now", () => later);
  await tick();
  await tick();
  assert.deepEqual([queue.has("web", "replication"), status("web").activity], [false, "waiting for a clone"]);
  clone?.[Symbol.dispose]();
  await delay(1);
  assert.deepEqual([status("web").synced, shared.warnings], [shared.now, 0]);
});
