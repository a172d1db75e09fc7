// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Runstate } from "../../lib/model/enums.ts";
import type { Vm } from "../../lib/model/vm.ts";
import { delay } from "../../lib/std/delay.ts";
import { HostProcess } from "../../scripts/lab/host_process.ts";
import { until } from "../../scripts/lab/until.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { createDiskWriter } from "../lab/support/disk_writer.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { Lun } from "../lab/support/lun.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { run } from "../support/run.ts";

const POOL = "/vms/ds/small", DEVICE = "/dev/mapper/data";
const OPTIONS = { args: ["--block-devices", DEVICE] };
/** Time for several looks of virtxd at a paused guest. */
const LOOKS_MS = 20_000;

Deno.test("guests outlive errors of their storage, each by its rule", async (t) => {
  const step = dependentSteps(t);
  await using lun = await Lun.create(64, "naa.600140500000000000000000000000e1");
  await using lab = await TestLab.up({ hosts: 1 });
  const host = lab.host(1);
  await lun.map(host, DEVICE);
  await host.exec(["mkdir", "-p", POOL, "/srv/small"]);
  await host.exec(["mount", "-t", "tmpfs", "-o", "size=3m", "tmpfs", "/srv/small"]);
  const bindfs = ["bindfs", "-f", "--multithreaded", "-o", "attr_timeout=600,entry_timeout=600"];
  await using server = await HostProcess.spawn(host, [...bindfs, "/srv/small", POOL]);
  await until("the pool", async () => (await host.run(["mountpoint", POOL])).code === 0 || undefined, 60_000);
  await using cluster = await LabCluster.start(lab, OPTIONS);
  const desk = await CliHost.set(cluster);
  const get = (vm: string) => cluster.daemon(1).json<Vm>("GET", `/vms/${vm}`);
  const state = async (vm: string) => (await host.exec(["virsh", "domstate", "--reason", vm])).trim();
  // QEMU takes no command while it waits for the size of an image. So that comes from the cache, as on NFS.
  // Any read of the image drops it from there.
  const hang = () =>
    until("the size to be cached", async () => {
      const stat = ["stat", `${POOL}/left.raw`], { code, stderr } = await host.run(stat);
      if (code !== 0) {
        assert.fail(`${stderr}bindfs: ${server.pid} ${server.output}${await desk.must("ls -l /srv/small")}`);
      }
      server.kill("SIGSTOP");
      const isCached = (await host.run(["timeout", "--signal=KILL", "2", ...stat])).code === 0;
      if (!isCached) server.kill("SIGCONT");
      return isCached ? { [Symbol.dispose]: () => server.kill("SIGCONT") } : undefined;
    }, 60_000);
  const writer = (name: string, flags = "") => createDiskWriter(desk, name, `${POOL}/${name}.raw`, flags);
  const left = await writer("left", "--on-io-error leave"),
    killed = await writer("killed", "--on-io-error kill");
  const resumed = await writer("resumed"), held = await writer("held"), taken = await writer("taken");
  const told = await writer("told", "--on-io-error report");
  const paused = [left, killed, resumed, held, taken];

  await step("a full disk pauses all guests but the one that is to get the error", async () => {
    await desk.must("virtx vm start left killed resumed held taken");
    for (const vm of paused) await cluster.daemon(1).until(vm, Runstate.paused);
    await desk.must("virtx vm start told");
    await until("a write to fail", async () => {
      const stats = await host.exec([
        "virsh",
        "qemu-monitor-command",
        told,
        '{"execute":"query-blockstats"}',
      ]);
      return /"failed_wr_operations":[1-9]/.test(stats) || undefined;
    }, 60_000);
    assert.match(await state(told), /^running/);
    await desk.must("virtx vm kill told -y");
  });

  await step("a resume is not called done if slow storage fails later", async () => {
    const { since } = (await get(left)).runinfo;
    using hanging = new DisposableStack();
    hanging.use(await hang());
    const resuming = desk.sh("virtx vm resume left");
    await until("QEMU to try", async () => /^running/.test(await state(left)) || undefined, 60_000);
    await delay(4_000);
    hanging.dispose();
    assert.match((await resuming).stderr, /Cannot resume VM "left": it was paused again by an I\/O error/);
    await cluster.daemon(1).until(left, Runstate.paused);
    assert.equal((await get(left)).runinfo.since, since);
  });

  await step("nor if the storage hangs", async () => {
    {
      using _hanging = await hang();
      const { stderr } = await desk.sh("virtx vm resume left");
      assert.match(stderr, /Cannot resume VM "left": .* its disk vda has not answered for 20 s/);
    }
    await cluster.daemon(1).until(left, Runstate.paused);
  });

  await step("the reason, its time and a person's pause outlast a restart of virtxd", async () => {
    await desk.must("virtx vm pause held");
    // QEMU is asked for the failed disk after the pause is reported.
    const explained = (vm: string) =>
      until("the reason", async () => {
        const { runinfo } = await get(vm);
        return runinfo.why?.startsWith("no space") ? runinfo : undefined;
      }, 60_000);
    const before = await Promise.all(paused.map(explained));
    assert.deepEqual(before.map(({ next }) => next), ["leave", "kill", "resume", "leave", "resume"]);
    await cluster.killDaemon(1);
    await cluster.startDaemon(1, OPTIONS);
    assert.deepEqual(await Promise.all(paused.map(explained)), before);
  });

  await step("nothing is tried while the pool is full, and with room each rule is followed", async () => {
    await cluster.daemon(1).says("a paused guest waits for its storage");
    assert.ok(!(await get(resumed)).stats.oplog.items.some(({ op }) => op === "VmResume"));
    assert.equal(await state(killed), "paused (I/O error)");
    const write = crypto.randomUUID(), value = { vm: taken, host: crypto.randomUUID() };
    await host.exec(["tee", `/vms/.virtxd/vms/${taken}/99.json`], {
      stdin: JSON.stringify({ format: 1, write, value }),
    });
    await host.exec(["mount", "-o", "remount,size=500m", "/srv/small"]);
    await cluster.daemon(1).says("a guest that an I/O error had paused was resumed");
    assert.match(await state(resumed), /^running/);
    await desk.must("virtx vm pause resumed");
    await cluster.daemon(1).until(killed, Runstate.poweroff);
    await cluster.daemon(1).says("another host has taken it over");
    await delay(LOOKS_MS);
    for (const vm of [left, held, taken]) assert.equal(await state(vm), "paused (I/O error)");
    assert.equal(await state(resumed), "paused (user)");
    await desk.must("virtx vm resume held && virtx vm kill -y left held taken resumed");
  });

  await step(
    "a guest whose LUN answers EIO is paused, tried again, and goes on when it is repaired",
    async () => {
      const vm = await createDiskWriter(desk, "failing", DEVICE);
      {
        await using broken = new AsyncDisposableStack();
        await run("chattr", "+i", lun.device.backing);
        broken.defer(async () => void await run("chattr", "-i", lun.device.backing));
        const { stderr } = await desk.sh(`dd if=/dev/zero of=${DEVICE} bs=4k seek=1 count=1 oflag=direct`);
        assert.match(stderr, /Input\/output error/);
        await desk.must("virtx vm start failing");
        await cluster.daemon(1).says('Cannot resume VM \\"failing\\": it was paused again');
        await until(
          "the reason",
          async () => (await get(vm)).runinfo.why === `${DEVICE} cannot be read or written` || undefined,
          60_000,
        );
      }
      await until("a resume that holds", async () => {
        const { items } = (await get(vm)).stats.oplog;
        return items.find(({ op, status }) => op === "VmResume" && status === "completed");
      }, 300_000);
      assert.match(await state(vm), /^running/);
      await desk.must("virtx vm kill failing -y");
    },
  );
});
