// SPDX-License-Identifier: GPL-2.0-or-later
/** Workflows through the API, with libvirt's test driver and real files. */
import assert from "node:assert/strict";
import { Listeners } from "../../../../lib/api/listeners/listen.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { replaced, runInProcess } from "../../../support/cli_in_process.ts";
import { withoutWorkflows } from "../../../support/older_api.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { REVERT, site, VMDEF } from "./site.ts";

const refusal = () => Promise.reject(new VirtxError("refused", "QEMU refuses"));

Deno.test("a restart is one operation, and its dry run changes nothing", async () => {
  await using s = await site();
  const plan = await (await s.call("POST", "@/runstate/restart?dry_run=true")).json();
  assert.deepEqual(plan.steps.map(({ action }: { action: string }) => action), ["stop", "start"]);
  assert.equal(await s.guest(), s.first);
  assert.equal((await s.run("POST", "@/runstate/restart")).state, "completed");
  assert.ok(![undefined, s.first].includes(await s.guest()));
});

Deno.test("what would fail later is refused while the guest still runs", async (t) => {
  await using s = await site();
  const refused = async (pattern: RegExp, ...request: Parameters<typeof s.run>) => {
    assert.match((await s.run(...request)).error?.message ?? "", pattern);
    assert.equal(await s.guest(), s.first);
  };
  await t.step(
    "an unknown snapshot",
    () => refused(/no snapshot "b"/, "POST", "@/snapshots/revert", { ...REVERT, name: "b" }),
  );
  await t.step(
    "a delete that would lose data",
    () => refused(/delete the snapshots first/, "DELETE", "@", { stop: {} }),
  );
  await t.step("a stale definition", async () => {
    const answer = await s.call("DELETE", "@", { stop: {}, deletestorage: true }, { "if-match": '"old"' });
    assert.deepEqual([answer.status, await s.guest()], [412, s.first]);
  });
  await t.step("a pending change with which it cannot start", async () => {
    const { def } = await s.host.vms.get(s.uuid);
    const xml = await s.hypervisor.definition(s.uuid);
    await s.hypervisor.define(xml.replace(/(<(?:memory|currentMemory) [^>]*>)\d+/g, `$1${2 ** 30}`), xml);
    await s.host.host.monitor.refresh(s.uuid);
    await refused(/this host has [\d.]+ [MGT]iB of memory in all/, "POST", "@/runstate/restart");
    await s.host.vms.update(s.uuid, { vmdef: def, deletestorage: false, apply: "next" });
  });
  await t.step("a lost file of the snapshot", async () => {
    await Deno.remove(s.host.shared.at("/vms/ds/web.raw"));
    await refused(/"\/vms\/ds\/web.raw" of snapshot "a" is missing/, "POST", "@/snapshots/revert", REVERT);
  });
});

Deno.test("a guest that ignores the shutdown", async (t) => {
  await using s = await site();
  using _deaf = s.ignoreShutdown();
  await t.step("keeps running after the deadline", async () => {
    const { error } = await s.run("DELETE", "@", { stop: { deadline: 0 }, deletestorage: true });
    assert.deepEqual([error?.kind, await s.guest()], ["timeout", s.first]);
  });
  await t.step("keeps running after a cancellation, and cannot migrate before", async () => {
    const id = await s.begin("POST", "@/runstate/restart");
    await s.waiting(id);
    assert.equal(
      (await s.run("POST", "@/runstate/migrate", { host: "", migration_type: 1 })).error?.code,
      "vm_busy",
    );
    assert.equal((await s.call("DELETE", `/operations/${id}`)).status, 200);
    assert.equal(await s.guest(), s.first);
  });
  await t.step("is restarted by force by a second request", async () => {
    const id = await s.begin("POST", "@/runstate/restart");
    await s.waiting(id);
    const { state, warning } = await s.run("POST", "@/runstate/restart", { force_after: 0 });
    assert.deepEqual([state, (await s.ended(id)).state], ["completed", "cancelled"]);
    assert.match(warning ?? "", /stopped by force/);
    assert.ok(![undefined, s.first].includes(await s.guest()));
  });
  await t.step("stays off if somebody stops it meanwhile", async () => {
    const id = await s.begin("POST", "@/runstate/restart");
    await s.waiting(id);
    await s.run("DELETE", "@/runstate/boot", { force: 2 });
    assert.deepEqual([(await s.ended(id)).state, await s.guest()], ["cancelled", undefined]);
  });
  await t.step("is stopped by force in time, also if it is paused", async () => {
    await s.run("POST", "@/runstate/boot");
    await s.run("POST", "@/runstate/pause");
    assert.equal((await s.call("DELETE", "@/runstate/boot", { force_after: 600 })).status, 204);
    assert.equal(await s.guest(), undefined);
  });
});

Deno.test("a guest that ends just before it is forced counts as shut down", async () => {
  await using s = await site();
  const { monitor } = s.host.host;
  const running = monitor.domain(s.uuid);
  const refresh = monitor.refresh.bind(monitor);
  using _deaf = s.ignoreShutdown();
  const id = await s.begin("DELETE", "@/runstate/boot", { force_after: 2 });
  await s.waiting(id);
  // libvirt's event is late, so the monitor only learns of the end when it asks.
  using late = replaced(monitor, "domain", () => running);
  using _asking = replaced(monitor, "refresh", (uuid) => {
    late[Symbol.dispose]();
    return refresh(uuid);
  });
  await s.hypervisor.destroy(s.uuid, { graceful: true });
  const { state, error, warning } = await s.ended(id);
  assert.deepEqual([state, error?.message, warning || undefined], ["completed", undefined, undefined]);
});

Deno.test("a revert", async (t) => {
  await using s = await site();
  await t.step("names each disk in its dry run", async () => {
    const { steps } = await (await s.call("POST", "@/snapshots/revert?dry_run=true", REVERT)).json();
    assert.deepEqual(steps.map(({ action, disk }: { action: string; disk?: string }) => [action, disk]), [
      ["stop", undefined],
      ["revert", "/vms/ds/web.raw"],
      ["start", undefined],
    ]);
  });
  await t.step("still needs a VM that is off, unless it may stop it", async () => {
    assert.equal(
      (await s.run("POST", "@/snapshots/revert", { name: "a", start: true })).error?.code,
      "wrong_state",
    );
  });
  await t.step("that fails starts the guest again", async () => {
    const top = await s.top();
    s.faults.set("snapshot.created", refusal);
    const { state, error } = await s.run("POST", "@/snapshots/revert", REVERT);
    assert.deepEqual([state, await s.top()], ["failed", top]);
    assert.match(error?.message ?? "", /QEMU refuses; it was started again/);
    assert.ok(await s.guest());
  });
  await t.step("is made, but not followed by a start, if somebody stops the VM meanwhile", async () => {
    const top = await s.top();
    s.faults.set("workflow.change", async () => void await s.run("DELETE", "@/runstate/boot"));
    const { state, warning } = await s.run("POST", "@/snapshots/revert", REVERT);
    assert.deepEqual([state, await s.guest()], ["completed", undefined]);
    assert.match(warning ?? "", /stopped meanwhile/);
    assert.notEqual(await s.top(), top);
  });
});

Deno.test("a new VM that cannot start stays, and a retry does not create another", async () => {
  await using s = await site();
  using _refusing = replaced(s.hypervisor, "start", refusal);
  const body = {
    vmdef: { ...VMDEF, name: "db", osdisk: diskAt("/vms/ds/db.raw", { size: 1 }) },
    host: "",
    start: true,
  };
  const create = () => s.call("POST", "/vms", body, { "idempotency-key": "db" });
  const [first, second] = [await create(), await create()];
  assert.deepEqual([first.status, second.status, await first.json()], [201, 201, await second.json()]);
  assert.match(first.headers.get("warning") ?? "", /QEMU refuses/);
});

Deno.test("an update restarts the guest only if something is pending", async () => {
  await using s = await site();
  const { def } = await s.host.vms.get(s.uuid);
  const update = (changed: object) =>
    s.run("PUT", "@", { vmdef: { ...def, ...changed }, apply: "next", restart: {} });
  assert.deepEqual(
    [(await update({ custom: [{ name: "a", value: "b" }] })).state, await s.guest()],
    ["completed", s.first],
  );
  assert.match(
    (await update({ memory: { ...def.memory, total: def.memory.total + 64 } })).warning ?? "",
    /restarted/,
  );
  assert.ok(![undefined, s.first].includes(await s.guest()));
});

for (
  const [point, request, state, isReverted] of [
    ["workflow.start", ["POST", "@/runstate/restart"], "completed", false],
    ["workflow.stop", ["POST", "@/runstate/restart"], "completed", false],
    ["workflow.stop", ["POST", "@/snapshots/revert", REVERT], "failed", false],
    ["workflow.change", ["POST", "@/snapshots/revert", REVERT], "failed", false],
    ["workflow.start", ["POST", "@/snapshots/revert", REVERT], "completed", true],
    ["workflow.change", ["DELETE", "@", { stop: {}, deletestorage: true }], "failed", false],
  ] as const
) {
  Deno.test(`if virtxd is killed at ${point} of ${request[0]} ${request[1]}, the guest runs in the end`, async () => {
    await using s = await site();
    const top = await s.top();
    const operation = await s.ended(await s.killedAt(point, request[0], request[1], request[2]));
    assert.deepEqual([operation.state, await s.top() !== top], [state, isReverted]);
    assert.ok(await s.guest());
  });
}

Deno.test("a revert that was made just before virtxd was killed is recognized", async () => {
  await using s = await site();
  const reverted = Promise.withResolvers<void>();
  const snapshots = await s.host.vms.disks.snapshots();
  const revert = snapshots.revert.bind(snapshots);
  using _dying = replaced(snapshots, "revert", async (...args) => {
    await revert(...args);
    await new Promise(() => reverted.resolve());
  });
  const id = await s.begin("POST", "@/snapshots/revert", REVERT);
  await reverted.promise;
  await s.stopVirtxd();
  assert.equal((await s.ended(id)).state, "completed");
  assert.ok(await s.guest());
});

Deno.test("a restart that waits for its guest outlasts a restart of virtxd", async () => {
  await using s = await site();
  using _deaf = s.ignoreShutdown();
  const id = await s.begin("POST", "@/runstate/restart");
  await s.waiting(id);
  await s.stopVirtxd();
  await s.waiting(id);
  await s.hypervisor.destroy(s.uuid, { graceful: true });
  assert.equal((await s.ended(id)).state, "completed");
  assert.ok(await s.guest());
});

for (const isOld of [false, true]) {
  Deno.test(`the commands work with ${isOld ? "a host without" : "a host with"} workflows`, async () => {
    await using s = await site();
    const app = isOld ? withoutWorkflows(s.app()) : s.app();
    await using listeners = await Listeners.open(app, [{ hostname: "127.0.0.1", port: 0 }]);
    const virtx = async (line: string, code = 0) => {
      const done = await runInProcess(line, { env: { VIRTX_API_SERVER: listeners.addresses[0] ?? "" } });
      assert.equal(done.code, code, done.stderr);
      return done.stdout + done.stderr;
    };
    assert.equal(await virtx("vm restart web"), "web: restarted\n");
    assert.equal(await virtx("snapshot revert web a --yes"), "web: reverted to a, and started\n");
    assert.ok(await s.guest());
    assert.match(await virtx("vm create --name db --memory 64MiB --disk size=1MiB --start"), /db: started\n/);
    {
      using _deaf = s.ignoreShutdown();
      assert.match(await virtx("vm stop db --force-after 1s"), /did not shut down, and was stopped by force/);
    }
    {
      using _refusing = replaced(s.hypervisor, "start", refusal);
      const said = await virtx("vm clone db copy --start -o json", 1);
      assert.match(said, /"started": false[^]*QEMU refuses/);
      assert.equal(said.match(/QEMU refuses/g)?.length, 1);
    }
    await virtx("vm delete web --stop --storage --yes");
    assert.equal(await virtx("vm list -o name"), "copy\ndb\n");
  });
}
