// SPDX-License-Identifier: GPL-2.0-or-later
/** Outages that outlast every timeout of a job, with libvirt's test driver and on virtual time. */
import assert from "node:assert/strict";
import { Health } from "../../../../lib/diagnostics/health.ts";
import { Runstate } from "../../../../lib/model/enums.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { delay } from "../../../../lib/std/delay.ts";
import { whilePaused } from "../../../../lib/vm/owed/pauses.ts";
import type { HostRequest, OtherHosts } from "../../../../lib/vm/interfaces/other_hosts.ts";
import type { Workflow } from "../../../../lib/vm/interfaces/workflow.ts";
import { OperationHandle } from "../../../../lib/vm/operations/operation_handle.ts";
import { UnsettledChange } from "../../../../lib/vm/operations/unsettled_change.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { replaced } from "../../../support/cli_in_process.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";
import { REVERT, site } from "../workflows/site.ts";

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const OTHER_HOST = "0b9f3c1e-5d0a-4c57-9d57-3e1c0a7b2f44";
const away = () => Promise.reject(new VirtxError("unavailable", "it is away"));
const refusal = () => Promise.reject(new VirtxError("refused", "QEMU refuses"));

async function scene(others?: OtherHosts) {
  const time = new VirtualTime();
  const health = new Health();
  const began = Date.now();
  const s = await site({ timers: time, health, clock: () => began + time.now(), ...others && { others } });
  const problems = () =>
    health.conditions.filter(({ code, subject }) =>
      code === "guest_interrupted" && subject === `vm:${s.uuid}`
    )
      .map(({ reason }) => reason).join();
  /** Lets time pass in leaps, between which libvirt can answer. */
  const passUntil = (what: string, isSo: () => unknown, leapMs = MINUTE) =>
    until(what, async () => await isSo() || void await time.pass(leapMs), 20_000, 10);
  return {
    ...s,
    problems,
    passUntil,
    debt: () => s.vms().primitives.owed.of(s.uuid, "start"),
    runstate: async () => (await s.host.host.monitor.refresh(s.uuid))?.runstate,
    async passDays(): Promise<void> {
      for (let day = 0; day < 4; day++) await time.pass(24 * HOUR).then(() => delay(20));
    },
    async outcome(id: string, leapMs = MINUTE): Promise<string> {
      await passUntil("the end of the operation", () => s.operation(id)?.state !== "running", leapMs);
      return s.operation(id)?.error?.message ?? "";
    },
    async requireBack(): Promise<void> {
      await passUntil("the guest", async () => await this.runstate() === Runstate.running && !problems());
    },
  };
}
type Scene = Awaited<ReturnType<typeof scene>>;

/** A restart has stopped the guest, and has given up. The outage lasts until the result is disposed. */
async function strand(s: Scene): Promise<Disposable> {
  const outage = replaced(s.hypervisor, "start", away);
  await s.outcome(await s.begin("POST", "@/runstate/restart"));
  assert.match(s.problems(), /VM "web" is still off after a restart: .*it is away/);
  await s.vms().primitives.owed.attempted(s.uuid, "start");
  return outage;
}

async function runDirectly(s: Scene, workflow: Workflow): Promise<string> {
  const control = new OperationHandle();
  let outcome: string | undefined;
  s.vms().workflows.run(s.uuid, workflow, control)
    .then(() => outcome = control.warning ?? "", (error) => outcome = error.message);
  await s.passUntil("the end of the workflow", () => outcome !== undefined);
  return outcome ?? "";
}

const WORKFLOWS: Readonly<Record<string, (s: Scene) => Promise<string>>> = {
  "a restart": async (s) => await s.outcome(await s.begin("POST", "@/runstate/restart")),
  "an update with a restart": async (s) => {
    const { def } = await s.vms().get(s.uuid);
    const vmdef = { ...def, memory: { ...def.memory, total: def.memory.total + 64 } };
    return await s.outcome(await s.begin("PUT", "@", { vmdef, apply: "next", restart: {} }));
  },
  "a revert": async (s) => await s.outcome(await s.begin("POST", "@/snapshots/revert", REVERT)),
  "a revert that fails": async (s) => {
    s.faults.set("snapshot.created", refusal);
    return await s.outcome(await s.begin("POST", "@/snapshots/revert", REVERT));
  },
  "a delete that fails": async (s) => {
    s.faults.set("workflow.change", away);
    return await s.outcome(await s.begin("DELETE", "@", { stop: {}, deletestorage: true }));
  },
  "a restore that fails": (s) =>
    runDirectly(s, { verb: "restore", stop: { force: 1 }, change: { run: away }, start: { cloud_init: [] } }),
  "a switchover that fails": (s) =>
    runDirectly(s, { verb: "switch over", stop: { force: 0 }, change: { run: away } }),
  "a switchover with --suspend that fails": (s) =>
    runDirectly(s, { verb: "switch over", suspends: true, change: { run: away } }),
};

Deno.test("a guest comes back after an outage of days and a reboot, and is a problem until then", async (t) => {
  await using s = await scene();
  for (const [name, run] of Object.entries(WORKFLOWS)) {
    await t.step(`after ${name}`, async () => {
      {
        using _outage = replaced(s.hypervisor, "start", away);
        assert.match(await run(s), /it is away; virtxd keeps trying to (start it|resume its guest)/);
        assert.match(s.problems(), name.includes("suspend") ? /still suspended/ : /still off/);
        await s.stopVirtxd((operations) => Deno.remove(operations));
        await s.passDays();
        assert.deepEqual([await s.guest(), s.problems().includes("it is away")], [undefined, true]);
      }
      await s.requireBack();
    });
  }
});

Deno.test("a guest comes back whose start was refused until somebody mended the cause", async () => {
  await using s = await scene();
  {
    using _refusing = replaced(s.hypervisor, "start", refusal);
    await s.outcome(await s.begin("POST", "@/runstate/restart"));
    await s.passDays();
    assert.match(s.problems(), /QEMU refuses/);
  }
  await s.requireBack();
});

Deno.test("a guest is a problem while its workflow waits for a change that is stuck half-way", async () => {
  await using s = await scene();
  const settled = Promise.withResolvers<void>();
  const run = () =>
    Promise.reject(new UnsettledChange(new VirtxError("timeout", "it hangs"), settled.promise));
  const ended = runDirectly(s, {
    verb: "restore",
    stop: { force: 1 },
    change: { run },
    start: { cloud_init: [] },
  });
  await s.passUntil("the problem", () => s.problems().includes("it hangs"));
  await s.passDays();
  assert.equal(await s.guest(), undefined);
  settled.resolve();
  await ended;
  await s.requireBack();
});

Deno.test("a guest that ends after its workflow has given up is started again", async (t) => {
  await using s = await scene();
  await t.step("if it shuts down late", async () => {
    {
      using _deaf = s.ignoreShutdown();
      const id = await s.begin("POST", "@/runstate/restart", { deadline: 60 });
      assert.match(await s.outcome(id), /within 60 s; if it ends late, virtxd starts it again/);
    }
    assert.equal(s.problems(), "");
    await s.hypervisor.shutdown(s.uuid);
    await s.requireBack();
    assert.notEqual(await s.guest(), s.first);
  });
  await t.step("if a forced stop takes days", async () => {
    {
      using _hung = replaced(
        s.hypervisor,
        "destroy",
        () => Promise.reject(new VirtxError("timeout", "it hangs")),
      );
      assert.match(await s.outcome(await s.begin("POST", "@/runstate/restart", { force: 1 })), /it hangs/);
      await s.passDays();
    }
    await s.hypervisor.destroy(s.uuid, { graceful: true });
    await s.requireBack();
  });
  await t.step("but not if it had ignored the request for an hour", async () => {
    {
      using _deaf = s.ignoreShutdown();
      await s.outcome(await s.begin("POST", "@/runstate/restart", { deadline: 60 }));
    }
    await s.passUntil("the end of the debt", () => !s.debt(), 10 * MINUTE);
    await s.hypervisor.shutdown(s.uuid);
    await s.passDays();
    assert.equal(await s.guest(), undefined);
  });
});

Deno.test("a VM that is owed a start stays off once somebody has taken over", async (t) => {
  await using s = await scene();
  const stop = async (body: object) => {
    assert.ok((await s.call("DELETE", "@/runstate/boot?dry_run=true", body)).ok);
    assert.equal(await s.outcome(await s.begin("DELETE", "@/runstate/boot", body)), "");
  };
  const start = s.hypervisor.start.bind(s.hypervisor);
  const takeovers = {
    "by a stop": () => stop({ force: 0 }),
    "by a stop with a time limit": () => stop({ force_after: 5 }),
    "by a start and a shutdown with virsh": async () => {
      await start(s.uuid);
      await until("the event", () => !s.debt() || undefined, 10_000, 10);
      await s.hypervisor.shutdown(s.uuid);
    },
    "on another host": () =>
      s.host.vmRecords.update(
        s.uuid,
        (now) => Promise.resolve({ value: { ...Object(now?.value), host: OTHER_HOST } }),
      ),
  };
  for (const [name, takeOver] of Object.entries(takeovers)) {
    await t.step(name, async () => {
      if (!await s.guest()) await s.vms().boot(s.uuid, { cloud_init: [] });
      {
        using _outage = await strand(s);
        await takeOver();
        await s.passUntil("the end of the problem", () => !s.problems());
      }
      await s.stopVirtxd();
      await s.passDays();
      assert.deepEqual([await s.guest(), s.debt()], [undefined, undefined]);
    });
  }
});

Deno.test("a VM that is deleted is owed nothing, so it stays off if it is restored", async () => {
  await using s = await scene();
  using _outage = await strand(s);
  assert.equal(await s.outcome(await s.begin("DELETE", "@", { deletestorage: true })), "");
  assert.deepEqual([s.debt(), s.problems()], [undefined, ""]);
});

Deno.test("a stop during a workflow holds although virtxd is killed afterwards", async () => {
  await using s = await scene();
  s.faults.set("workflow.change", () => s.vms().shutdown(s.uuid, { force: 0 }));
  assert.match(
    await s.outcome(await s.killedAt("workflow.start", "POST", "@/snapshots/revert", REVERT)),
    /stopped meanwhile/,
  );
  assert.equal(await s.guest(), undefined);
});

Deno.test("a rollback does not start a VM whose debt has lost its point", async () => {
  await using s = await scene();
  const run = () => s.vms().primitives.owed.cancel(s.uuid, "start").then(away);
  const outcome = await runDirectly(s, { verb: "switch over", stop: { force: 1 }, change: { run } });
  assert.match(outcome, /someone else has taken it over$/);
  assert.equal(await s.guest(), undefined);
});

Deno.test("a workflow that 0.6.0 has begun is owed its guest", async () => {
  await using s = await scene();
  await s.hypervisor.shutdown(s.uuid);
  await s.runstate();
  const steps = [{ kind: "start", options: { cloud_init: [] } }];
  const checkpoint = { format: 1, verb: "restart", steps, stopped: { guest: 7, at: Date.now() } };
  {
    using _refusing = replaced(s.hypervisor, "start", refusal);
    const operation = Object({ op: "VmRestart", vm: s.uuid });
    await assert.rejects(
      s.vms().resumeOperation(operation, new OperationHandle(), checkpoint),
      /keeps trying/,
    );
  }
  await s.requireBack();
});

Deno.test("a start that a drain owes goes to the VM's new host as soon as that answers", async () => {
  const taken: HostRequest[] = [];
  let isReachable = false;
  await using s = await scene({
    areKnown: true,
    isPrototype: () => false,
    ask: (_host, request) =>
      !isReachable
        ? away()
        : request.path.endsWith("/boot")
        ? refusal()
        : Promise.resolve(taken.push(request)),
  });
  await s.vms().shutdown(s.uuid, { force: 1 });
  await s.host.vmRecords.update(
    s.uuid,
    (now) => Promise.resolve({ value: { ...Object(now?.value), host: OTHER_HOST } }),
  );
  await s.vms().primitives.owed.owe(s.uuid, { action: "start", job: "a drain", isMoving: true });
  await s.passUntil("the problem", s.problems);
  await s.passDays();
  isReachable = true;
  await s.passUntil("the handover", () => !s.debt());
  assert.deepEqual(
    [taken.map(({ path, body }) => [path, body]), s.problems()],
    [[[`/cluster/migrations/${s.uuid}/start`, { job: "a drain" }]], ""],
  );
});

Deno.test("a host starts a VM whose previous host has passed the debt on", async () => {
  await using s = await scene();
  await s.vms().shutdown(s.uuid, { force: 1 });
  await s.vms().oweStart(s.uuid, "a drain");
  await s.requireBack();
});

Deno.test("a guest that a job cannot resume", async (t) => {
  await using s = await scene();
  const pause = async () => {
    const { owed, work } = s.vms().primitives;
    const job = () =>
      whilePaused({ hypervisor: s.hypervisor, owed }, s.uuid, "a merge", () => Promise.resolve());
    await assert.rejects(work.exclusively(s.uuid, "merge", job), /it is away/);
    await s.passUntil("the problem", () => s.problems().includes("is still paused after a merge"));
  };
  await t.step("is resumed after an outage of days and a restart of virtxd", async () => {
    {
      using _outage = replaced(s.hypervisor, "resume", away);
      await pause();
      await s.stopVirtxd();
      await s.passDays();
      assert.deepEqual([await s.runstate(), s.problems() !== ""], [Runstate.paused, true]);
    }
    await s.requireBack();
  });
  await t.step("stays paused if somebody pauses it, too", async () => {
    {
      using _outage = replaced(s.hypervisor, "resume", away);
      await pause();
      await s.vms().pause(s.uuid);
    }
    await s.passDays();
    assert.deepEqual([await s.runstate(), s.problems()], [Runstate.paused, ""]);
  });
});
