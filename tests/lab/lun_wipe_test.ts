// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DiskBus, DiskDevice, DiskProvisioning } from "../../lib/model/enums.ts";
import type { Disk } from "../../lib/model/vm.ts";
import type { TrackedOperationJson } from "../../lib/wire/operations.ts";
import type { PoolJson } from "../../lib/wire/storage.ts";
import { until } from "../../scripts/lab/until.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { run } from "../support/run.ts";
import { disk, SMALL_VMDEF } from "../support/vmdef_examples.ts";
import { ageRecords } from "./support/age_records.ts";
import { CliHost } from "./support/cli_host.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { Lun } from "./support/lun.ts";
import { TestLab } from "./support/test_lab.ts";
import { HALTABLE, haltAt } from "./support/victim.ts";

const PATH = "/dev/mapper/data";
const MIB = 8;
const PATIENCE_MS = 120_000;
/** Where virtxd is killed. Before `wipe.begun` only the record of the disk is there, which expires. */
const KILLS = ["wipe.taken", "wipe.begun", "wipe.step:3", "wipe.wiped"];

Deno.test("a LUN is wiped only on request, and only while nobody has it", async (t) => {
  await using lun = await Lun.create(MIB, "naa.600140500000000000000000000000c3");
  await using lab = await TestLab.up({ hosts: 2 });
  for (const n of [1, 2]) await lun.map(lab.host(n), PATH);
  const args = ["--block-devices", "/dev/mapper/*,/dev/loop*"];
  const wiping = { ...HALTABLE, args: [...args, "--wipe-luns"] };
  await using hosts = await LabCluster.start(lab, { on: [] });
  await Promise.all([hosts.startDaemon(1, wiping), hosts.startDaemon(2, { args })]);
  await hosts.complete();
  const desk = await CliHost.set(hosts);

  const step = dependentSteps(t);
  let vms = 0;
  // Lists do not wait for a slow storage, so they are repeated until they have the state of the LUN.
  const listed = (n: number) =>
    until("the state of the LUN", async () => {
      const found = await hosts.daemon(n).json<PoolJson>("GET", `/storage/${lun.id}`);
      return found.guard && found;
    }, PATIENCE_MS);
  const shows = (line: string, pattern: RegExp) =>
    until(
      `${line} to show ${pattern}`,
      async () => pattern.test(await desk.must(line)) || undefined,
      PATIENCE_MS,
    );
  const wipe = (options = {}) =>
    hosts.daemon(1).json("POST", `/storage/${lun.id}/wipe`, { mode: "zero", ...options });
  const create = (n: number, fields: Partial<Disk> = {}) => {
    const vmdef = { ...SMALL_VMDEF, name: `vm-${++vms}`, osdisk: disk(PATH, fields) };
    return hosts.daemon(n).json<string>("POST", "/vms", { vmdef, host: hosts.uuid(n) });
  };
  const remove = (n: number, vm: string, options = {}) =>
    hosts.daemon(n).json("DELETE", `/vms/${vm}`, options);
  const operation = (id: string) => hosts.daemon(1).json<TrackedOperationJson>("GET", `/operations/${id}`);
  /** Begins a wipe in steps of 1 MiB, and returns its operation once virtxd has halted at a point. */
  const halted = async (point: string) => {
    const count = () => hosts.daemon(1).process.output.split("halted at a fault point").length;
    const before = count();
    await haltAt(hosts.host(1), point);
    const id = await desk.must(`virtx storage wipe ${lun.name} --host virt1 --rate 4MiB --yes --no-wait -q`);
    await until(`virtxd to halt at ${point}`, () => count() > before || undefined, PATIENCE_MS);
    await haltAt(hosts.host(1), "");
    return id.trim();
  };
  const ended = (id: string) =>
    until("the wipe to end", async () => {
      const found = await operation(id);
      return found.state === "running" ? undefined : found;
    }, PATIENCE_MS);

  await step("not if a VM of another host has it, which may delete it with a wipe", async () => {
    await lun.fill();
    const vm = await create(2, { man: 1 });
    await assert.rejects(wipe(), { code: "disk_in_use" });
    await assert.rejects(remove(2, vm, { wipe: "zero" }), {
      kind: "invalid",
      message: /needs deletestorage/,
    });
    assert.equal(await lun.filledMiB(), MIB);
    await remove(2, vm, { deletestorage: true, wipe: "discard" });
    assert.equal(await lun.filledMiB(), 0);
    assert.equal((await Deno.stat(lun.device.backing)).blocks, 0);
  });

  await step("not while the kernel holds it; then its VM is not deleted either", async () => {
    const vm = await create(1, { man: 1 });
    await run("mkfs.ext4", "-q", "-F", lun.device.path);
    const place = lun.device.dir.at("mount");
    await Deno.mkdir(place);
    // Another mount namespace has it, as a container would: only O_EXCL can tell.
    const script = `mount '${lun.device.path}' '${place}' && echo mounted && exec >&- && read -r _`;
    const holder = new Deno.Command("unshare", {
      args: ["--mount", "sh", "-c", script],
      stdin: "piped",
      stdout: "piped",
    }).spawn();
    try {
      assert.equal(await new Response(holder.stdout).text(), "mounted\n");
      await assert.rejects(remove(1, vm, { deletestorage: true, wipe: "zero" }), { message: /holds it/ });
    } finally {
      await holder.stdin.close();
      await holder.status;
    }
    assert.equal((await listed(2)).wipe, undefined);
    await assert.rejects(create(2), { message: /belongs to VM/ });
    await remove(1, vm, { deletestorage: true });
    assert.ok(await lun.filledMiB() > 0);
  });

  await step("with a partition table only if the request says so", async () => {
    await lun.fill({ partitioned: true });
    await assert.rejects(wipe(), { kind: "conflict", message: /it has partitions/ });
    assert.equal(await lun.filledMiB(), MIB);
    await wipe({ partitioned: true });
    assert.equal(await lun.filledMiB(), 0);
  });

  await step("no VM gets it meanwhile; the wipe tells its progress, and can be cancelled", async () => {
    await lun.fill();
    const id = await halted("wipe.step:3");
    const { progress } = await operation(id);
    assert.deepEqual([progress?.done, progress?.total], [2, MIB]);
    await ageRecords(hosts.host(1));
    await assert.rejects(create(2), { message: /belongs to a wipe on host virt1/ });
    await assert.rejects(wipe({ host: hosts.uuid(2) }), { message: /belongs to a wipe on host virt1/ });
    await shows("virtx storage list", /being wiped by virt1/);
    const cancelled = hosts.daemon(1).json("DELETE", `/operations/${id}`);
    cancelled.catch(() => {}); // it is awaited below
    await hosts.daemon(1).says("cancelling an operation");
    hosts.daemon(1).process.kill("SIGCONT");
    await cancelled;
    assert.match((await ended(id)).error?.detail ?? "", /Only 2 MiB of 8 MiB/);
    assert.equal(await lun.filledMiB(), MIB - 2);
    assert.equal((await listed(2)).wipe?.state, "unfinished");
    await wipe();
    assert.equal((await listed(2)).wipe, undefined);
  });

  for (const point of KILLS) {
    await step(`a wipe that is killed at ${point} is told, and frees the LUN`, async () => {
      await lun.fill();
      const id = await halted(point);
      await hosts.killDaemon(1);
      await hosts.startDaemon(1, wiping);
      await hosts.complete();
      const { state, error } = await ended(id);
      assert.deepEqual([state, error?.code], ["failed", "interrupted"]);
      if (point === "wipe.taken") await ageRecords(hosts.host(1));
      else {
        assert.match(error?.detail ?? "", /a part of its data may be left/);
        assert.equal((await listed(1)).wipe?.state, "unfinished");
      }
      await wipe();
      assert.equal(await lun.filledMiB(), 0);
    });
  }

  await step("only on the host that is named for it, as lists tell", async () => {
    await desk.must(`virtx storage assign ${lun.name} virt2`);
    await shows(`virtx storage get ${lun.id}`, /^Guard +only virt2$/m);
    await assert.rejects(wipe(), { kind: "conflict", message: /belongs to host virt2/ });
    await lun.fill();
    assert.equal(
      await desk.must(`virtx storage wipe ${lun.name} --host virt2 --yes`),
      `${lun.name}: wiped\n`,
    );
    assert.equal(await lun.filledMiB(), 0);
    await desk.must(`virtx storage assign ${lun.name} --none`);
    await shows("virtx storage list", /only its VM's host/);
  });

  await step("the prototype's prov wipes it only on a host that allows that", async () => {
    const thick = {
      device: DiskDevice.lun,
      bus: DiskBus.virtioScsi,
      man: 1,
      prov: DiskProvisioning.thick,
    } as const;
    await lun.fill();
    await remove(2, await create(2, thick));
    assert.equal(await lun.filledMiB(), MIB);
    await create(1, thick);
    assert.equal(await lun.filledMiB(), 0);
  });
});
