// SPDX-License-Identifier: GPL-2.0-or-later
/** Real sanlock and QEMU on a /vms that hangs. VIRTX_TEST_OUTAGE_S changes the length of the long outage. */
import assert from "node:assert/strict";
import { delay } from "../../lib/std/delay.ts";
import type { Vm } from "../../lib/model/vm.ts";
import { labDirectory } from "../../scripts/lab/state.ts";
import { until } from "../../scripts/lab/until.ts";
import { print } from "../../scripts/progress.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { FuseStorage } from "../lab/support/fuse_storage.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { heldLeases, untilJoined } from "../lab/support/leased_lab.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { WriterDisk } from "../lab/support/writer_guest.ts";
import { disk, LEASED, SMALL_VMDEF } from "../support/vmdef_examples.ts";
import { walkLength } from "../support/walk_length.ts";
import { boot, end } from "./support/contested_disk.ts";
import { throttle } from "./support/throttle.ts";

/** Both outlast the 100 s after which the host counts as dead. */
const OUTAGE_S = walkLength("VIRTX_TEST_OUTAGE_S", { short: 110, long: 300 });
const OPTIONS = { args: ["--lease-io-timeout", "5"] };

Deno.test("an outage of /vms costs the least it can", async (t) => {
  await using lab = await TestLab.up({ hosts: 2, sanlock: true });
  await using storage = await FuseStorage.mount(lab.host(1));
  await using cluster = await LabCluster.start(lab, OPTIONS);
  const [here, there] = [await CliHost.set(cluster, 1), await CliHost.set(cluster, 2)];
  await untilJoined(cluster);

  const create = async (name: string) => {
    const written = await WriterDisk.install(`${labDirectory(lab.name)}/vms/ds/${name}.raw`);
    const vmdef = {
      ...SMALL_VMDEF,
      ...name !== "free" && LEASED,
      name,
      memory: { total: 64, hp: false },
      osdisk: disk(`/vms/ds/${name}.raw`),
    };
    const uuid = await cluster.daemon(1).json<string>("POST", "/vms", { vmdef, host: cluster.uuid(1) });
    const get = () => cluster.daemon(1).json<Vm>("GET", `/vms/${uuid}`);
    const start = async (): Promise<void> => {
      const before = await written.marker();
      await boot(cluster, 1, uuid);
      await written.writtenSince(before);
    };
    const ended = (cause: string) =>
      until(
        `${name} to end by ${cause}`,
        async () => {
          const { lastend } = await get();
          return lastend?.cause === cause ? lastend : undefined;
        },
        120_000,
        1_000,
      );
    return { uuid, written, get, start, ended, pid: `$(cat /run/libvirt/qemu/${uuid}.pid)` };
  };
  const leased = await create("leased"), unwanted = await create("unwanted"), free = await create("free");
  // libvirt hangs on the first guest that dies. Of two, it still calls at least one running.
  const spare = await create("spare");
  const health = async (): Promise<string> => await (await cluster.daemon(1).fetch("/readyz")).text();
  const step = (name: string, run: () => Promise<void>) =>
    t.step(name, () =>
      run().catch((cause) => {
        throw new Error(cluster.daemon(1).process.output.slice(-4_000), { cause });
      }));

  await step(
    "a killed QEMU is in vm get, the logs and another host's events; a requested end is not",
    async () => {
      const events = there.sh("timeout 100 virtx event tail --type operation | { grep -m1 ended: >seen; }");
      await leased.start();
      await here.must(`kill -KILL ${leased.pid}`);
      assert.equal((await leased.ended("crashed")).restarts, false);
      assert.match(await there.must("virtx vm get leased"), /Last ended +\d{4}-.*QEMU crashed/);
      assert.match(await there.must("virtx vm log leased"), /end .*QEMU crashed/);
      assert.match(cluster.daemon(1).process.output, /a guest has ended.*crashed/);
      await leased.start();
      await here.must(`kill -TERM ${leased.pid}`);
      await leased.ended("signal");
      await leased.start();
      await end(cluster, 1, leased.uuid);
      await until("no cause", async () => (await leased.get()).lastend === undefined || undefined, 30_000);
      await events;
      assert.match(await there.must("cat seen"), /vm leased ended: /);
    },
  );

  await step("a VM with HA gets a lease despite --lease no, and by default loses it with HA", async () => {
    const enable = "virtx ha enable free --class home --accept-no-watchdog";
    assert.match((await here.sh("virtx vm update free --custom virtx.lease=off")).stderr, /yes or no/);
    await here.must(`virtx vm update free --lease no && ${enable}`);
    assert.match(await here.must("virtx vm start free 2>&1"), /despite --lease no: it has high availability/);
    assert.deepEqual(await heldLeases(lab.host(1)), [free.uuid]);
    await end(cluster, 1, free.uuid);
    await here.must("virtx ha disable free && virtx vm update free --remove-custom virtx.lease");
    await free.start();
    assert.deepEqual(await heldLeases(lab.host(1)), []);
  });

  await leased.start();
  await unwanted.start();
  await spare.start();
  const before = await Promise.all([
    leased.written.marker(),
    unwanted.written.marker(),
    free.written.marker(),
  ]);
  {
    // Unlike with NFS, not even SIGKILL ends the wait for a request that the FUSE server has already read.
    const guests = [leased, unwanted, spare].map(({ pid }) => pid).join(" ");
    await here.must(`kill -STOP ${guests}`);
    await delay(1_000);
    using _hung = storage.hang();
    await here.must(`kill -CONT ${guests}`);
    await using _throttled = await throttle(here, `${guests} ${free.pid}`);
    const began = Date.now();
    await step("status counts down to the moment at which sanlock acts", async () => {
      const countdown = async () => /sanlock kills (.*?) in (\d+) s/.exec(await health()) ?? undefined;
      const [, names = "", left] = await until("the countdown", countdown, 60_000, 500);
      const due = Date.now() + 1_000 * Number(left);
      assert.deepEqual(names.match(/leased|unwanted|free/g)?.sort(), ["leased", "unwanted"]);
      const status = here.sh("virtx cluster status 2>&1");
      const hasActed = async () =>
        /check_our_lease failed/.test(await here.must("cat /var/log/sanlock.log")) || undefined;
      await until("sanlock to act", hasActed, 60_000, 500);
      print(`The countdown began at ${left} s, and was off by ${Date.now() - due} ms\n`);
      assert.ok(Math.abs(Date.now() - due) < 8_000, "it must not be off by a renewal");
      assert.match((await status).stdout, /sanlock\s+kills/);
    });
    await step("the lost guests are known during the outage, and vm stop keeps one off", async () => {
      for (const vm of [leased, unwanted, spare]) assert.ok((await vm.ended("lease_lost")).restarts);
      assert.match(await there.must("virtx vm get leased"), /lost its lease[^]*it restarts when/);
      const isListed = async () => /lease expired, which ended VM/.test(await health()) || undefined;
      await until("the next look at the lease to list them", isListed, 10_000, 500);
      const off = /leased +(poweroff|crashed)[^]*spare +(poweroff|crashed)[^]*unwanted +(poweroff|crashed)/;
      assert.match(await there.must("sleep 5; virtx vm list"), off);
      await there.must("virtx vm stop unwanted spare");
      // libvirt's outdated answers must not bring them back.
      assert.match(await there.must("sleep 5; virtx vm list"), off);
    });
    await delay(Math.max(0, began + 1_000 * OUTAGE_S - Date.now()));
  }

  await step("the leased guest restarts, and the one without a lease goes on", async () => {
    const back = Date.now();
    await leased.written.writtenSince(before[0], 240_000);
    print(`The guest wrote again ${Date.now() - back} ms after the storage returned\n`);
    await until("no problem", async () => !/lease/.test(await health()) || undefined, 60_000, 1_000);
    const { guard, lastend } = await leased.get();
    assert.deepEqual([guard, lastend?.cause, lastend?.restarts], ["lease", "lease_lost", false]);
    assert.equal(await leased.written.secondWriter(), undefined);
    assert.deepEqual(await heldLeases(lab.host(1)), [leased.uuid]);
    const { starts, sequence } = await free.written.marker();
    assert.equal(starts, before[2].starts);
    await until(
      "a write",
      async () => (await free.written.marker()).sequence > sequence || undefined,
      60_000,
    );
  });

  await step("a guest also restarts if virtxd was down for the whole outage", async () => {
    const before = await leased.written.marker();
    cluster.daemon(1).process.kill("SIGKILL");
    {
      using _hung = storage.hang();
      await using _throttled = await throttle(here, `${leased.pid} ${free.pid}`);
      await delay(45_000);
    }
    await cluster.startDaemon(1, OPTIONS);
    await leased.written.writtenSince(before, 240_000);
    assert.deepEqual(await heldLeases(lab.host(1)), [leased.uuid]);
  });
});
