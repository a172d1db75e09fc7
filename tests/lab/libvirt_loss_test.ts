// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { VirtxError } from "../../lib/model/error.ts";
import { Runstate } from "../../lib/model/enums.ts";
import type { Vm } from "../../lib/model/vm.ts";
import type { LabHost } from "../../scripts/lab/host.ts";
import { until } from "../../scripts/lab/until.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { disk, SMALL_VMDEF } from "../support/vmdef_examples.ts";
import { defineIdleGuest } from "./support/idle_guest.ts";
import { LabDaemon } from "./support/lab_daemon.ts";
import { TestLab } from "./support/test_lab.ts";

const IMAGE = "/vms/ds/guest.qcow2";
const GUEST = { ...SMALL_VMDEF, name: "guest", osdisk: disk(IMAGE) };

async function libvirtdPid(host: LabHost): Promise<string> {
  return (await host.exec(["cat", "/run/libvirtd.pid"])).trim();
}

/** For how many seconds the API says that it answers from memory, or null if its answers are fresh. */
async function staleness(daemon: LabDaemon): Promise<string | null> {
  return (await daemon.api.request("GET", "/vms")).headers.get("x-virtx-stale");
}

async function lastRunstate({ api }: LabDaemon, uuid: string): Promise<number> {
  return ((await api.request("GET", `/vms/${uuid}/runstate`)).body as { lastrunstate: number }).lastrunstate;
}

/** A VM that has nothing to boot, and runs. */
async function runningVm(daemon: LabDaemon): Promise<string> {
  await daemon.host.exec(["qemu-img", "create", "-q", "-f", "qcow2", IMAGE, "8M"]);
  const uuid = await daemon.json<string>("POST", "/vms", { vmdef: GUEST, host: "" });
  await daemon.json("POST", `/vms/${uuid}/runstate/boot`);
  return uuid;
}

async function remove(daemon: LabDaemon, uuid: string): Promise<void> {
  await daemon.json("DELETE", `/vms/${uuid}/runstate/boot`, { force: 2 });
  await daemon.json("DELETE", `/vms/${uuid}`, { deletestorage: false });
}

function unavailable(error: unknown): boolean {
  assert.ok(error instanceof VirtxError);
  assert.equal(error.kind, "unavailable", error.message);
  assert.ok(error.retryAfterS !== undefined && error.retryAfterS > 0);
  return true;
}

Deno.test("libvirt goes away, comes back, and is used by others", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 1, certified: true });
  const host = lab.host();

  await step("without libvirt virtxd says why it waits and what to do, and can be stopped", async () => {
    await host.exec(["kill", "-9", await libvirtdPid(host)]);
    await using waiting = await LabDaemon.launch(host, { args: ["--log-format", "text"] });
    await waiting.says("serving without libvirt");
    assert.match(waiting.process.output, /libvirt-sock.*Connection refused|Failed to connect socket/);
    assert.match(waiting.process.output, /is libvirtd running/);
    await assert.rejects(waiting.json("GET", "/vms"), unavailable);
    waiting.process.kill("SIGTERM");
    assert.equal((await waiting.process.status).code, 0);
  });
  await lab.lab.boot(host);
  await using daemon = await LabDaemon.start(host);

  await step(
    "a change that libvirt's death cuts off half-way is undone as soon as libvirt is back",
    async () => {
      // With libvirtd stopped the definition hangs until its death, when the disk is there already.
      const pid = await libvirtdPid(host);
      await host.exec(["kill", "-STOP", pid]);
      const vmdef = { ...GUEST, osdisk: disk("/vms/ds/half.qcow2", { man: 1, prov: 1, size: 8 }) };
      const creation = daemon.json("POST", "/vms", { vmdef, host: "" }).then(() => "created", String);
      await until("the disk to be made", async () => {
        return (await host.run(["test", "-e", "/vms/ds/half.qcow2"])).code === 0 || undefined;
      }, 60_000);
      await host.exec(["kill", "-9", pid]);
      assert.match(await creation, /half-way/);
      await lab.lab.boot(host);
      await until("the disk, and the record of the change, to be gone", async () => {
        // What vanishes while find looks makes it exit with 1.
        const { stdout } = await host.run(["find", "/vms", "-type", "f", "!", "-path", "/vms/.virtxd/*"]);
        return stdout.trim() === "" || undefined;
      }, 60_000);
      assert.equal((await host.exec(["virsh", "list", "--all", "--uuid"])).trim(), "");
      // The records of whose the disk is and which host has the VM stay, and say: nobody's.
      const records = ["/vms/.virtxd/disks", "/vms/.virtxd/vms"];
      const said = await host.exec([
        "grep",
        "--recursive",
        "--no-filename",
        "--only-matching",
        '"value":.*',
        ...records,
      ]);
      assert.deepEqual(said.trim().split("\n"), records.map(() => '"value":null}'));
      await daemon.ready();
    },
  );

  await step(
    "while libvirt is away reads go on from memory and say so, changes wait; then the truth is back at once",
    async () => {
      const uuid = await runningVm(daemon);
      assert.equal(await staleness(daemon), null);

      await host.exec(["kill", "-9", await libvirtdPid(host)]);
      await until("answers to be marked as stale", async () => await staleness(daemon) ?? undefined, 60_000);
      assert.equal(await lastRunstate(daemon, uuid), Runstate.running);
      assert.equal((await daemon.json<Vm>("GET", `/vms/${uuid}`)).def.name, "guest");
      await assert.rejects(daemon.json("POST", `/vms/${uuid}/runstate/pause`), unavailable);
      await assert.rejects(
        daemon.json("POST", "/vms", { vmdef: { ...GUEST, name: "other" }, host: "" }),
        unavailable,
      );
      await assert.rejects(daemon.json("GET", "/readyz"), /libvirt is unreachable/);
      assert.equal((await daemon.api.request("GET", "/healthz")).status, 200);

      // What happens meanwhile is not told by events: the guest ends.
      const qemu = (await host.exec(["cat", `/run/libvirt/qemu/${uuid}.pid`])).trim();
      await host.exec(["kill", "-9", qemu]);
      await lab.lab.boot(host); // starts libvirtd again
      await until("answers to be fresh", async () => await staleness(daemon) === null || undefined, 60_000);
      const known = () => daemon.runstate(uuid).then((runstate) => runstate || undefined);
      const runstate = await until("the state to be known again", known, 60_000);
      assert.ok([Runstate.poweroff, Runstate.crashed].includes(runstate as 2 | 9));
      await daemon.json("POST", `/vms/${uuid}/runstate/boot`);
      assert.equal(await daemon.runstate(uuid), Runstate.running);
      await remove(daemon, uuid);
    },
  );

  await step(
    "while libvirt is away a guest is ended by force all the same, is shown as off, and can be started again",
    async () => {
      const uuid = await runningVm(daemon);
      const other = await defineIdleGuest(host);
      await host.exec(["virsh", "start", other]);
      await daemon.until(other, Runstate.running);

      await host.exec(["kill", "-9", await libvirtdPid(host)]);
      await daemon.until(uuid, Runstate.none);
      await assert.rejects(daemon.json("DELETE", `/vms/${uuid}/runstate/boot`, { force: 1 }), unavailable);
      await host.exec(["virtxd", "vm", "kill", uuid, "--yes", "--timeout", "60s"], { timeoutMs: 90_000 });
      assert.equal(await lastRunstate(daemon, uuid), Runstate.poweroff);
      assert.equal(await lastRunstate(daemon, other), Runstate.running);

      await lab.lab.boot(host); // starts libvirtd again
      await until("answers to be fresh", async () => await staleness(daemon) === null || undefined, 60_000);
      await daemon.until(uuid, Runstate.poweroff);
      await daemon.until(other, Runstate.running);
      await daemon.json("POST", `/vms/${uuid}/runstate/boot`);
      assert.equal(await daemon.runstate(uuid), Runstate.running);
      for (const vm of [uuid, other]) await remove(daemon, vm);
    },
  );
  await daemon.process[Symbol.asyncDispose]();

  await step("domains that others define, start and remove by virsh are seen at once", async () => {
    // So rarely that it can only learn of it by events.
    await using daemon = await LabDaemon.start(host, { args: ["--sample-interval", "1h"] });
    const uuid = await runningVm(daemon);
    await host.exec(["virsh", "suspend", uuid]);
    await daemon.until(uuid, Runstate.paused);
    await host.exec(["virsh", "destroy", uuid]);
    await daemon.until(uuid, Runstate.poweroff);
    await host.exec(["virsh", "desc", uuid, "--config", "--title", "renamed"]);
    await until("the new title", async () => {
      return (await daemon.json<Vm>("GET", `/vms/${uuid}`)).def.name === "renamed" || undefined;
    }, 60_000);
    await host.exec(["virsh", "undefine", uuid]);
    await until("the ghost to vanish", async () => {
      const answer = await daemon.api.request("GET", `/vms/${uuid}/runstate`).then(() => undefined, String);
      return answer?.includes("no such VM") || undefined;
    }, 60_000);
  });
});
