// SPDX-License-Identifier: GPL-2.0-or-later
/** A real guest whose disk is so slow that it needs half a minute to write its cache, and so to freeze. */
import assert from "node:assert/strict";
import { until } from "../../scripts/lab/until.ts";
import { GUEST_MS } from "../lab/support/ask_guest.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { consistencies, startWithFileSystem } from "../lab/support/freezing_guest.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { sampleOf } from "../support/walk_length.ts";

const CACHED_MIB = 35;
/** The commands that freeze a guest. */
const COPIES = ["snapshot create web1 cancelled", "vm backup web1", "vm clone web1 copy"];

Deno.test("a slow freeze is awaited, and thawed whatever becomes of its operation", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2 });
  await using cluster = await LabCluster.start(lab);
  const one = await CliHost.set(cluster, 1);
  const two = await CliHost.set(cluster, 2);
  await using guest = await startWithFileSystem(one);
  const { uuid } = guest;
  await guest.run("echo 60 > /proc/sys/vm/dirty_ratio; echo 50 > /proc/sys/vm/dirty_background_ratio");
  await one.must(`virsh blkdeviotune ${uuid} vdb --write-bytes-sec 1048576 --live`);
  const fillCache = () => guest.run(`dd if=/dev/zero of=/m/big bs=1M count=${CACHED_MIB} conv=notrunc`);
  const waitingOperation = () =>
    until(
      "an operation that waits for the freeze",
      async () => {
        const daemon = cluster.daemon(1);
        const { items } = await daemon.json<{ items: { id: string }[] }>("GET", "/operations");
        for (const { id } of items) {
          const { progress } = await daemon.json<{ progress?: { waitsfor?: string } }>(
            "GET",
            `/operations/${id}`,
          );
          if (/freeze its file systems/.test(progress?.waitsfor ?? "")) return id;
        }
      },
      GUEST_MS,
      500,
    );
  const requireThawed = async () => {
    const isUnmarked = async () =>
      !(await one.must(`virsh dumpxml --inactive ${uuid}`)).includes("virtxd-frozen");
    await until("the thaw", async () => await isUnmarked() || undefined, GUEST_MS, 1_000);
    assert.match(
      await one.must(`virsh qemu-agent-command ${uuid} '{"execute":"guest-fsfreeze-status"}'`),
      /thawed/,
    );
    assert.equal(await guest.run("echo written > /m/note; cat /m/note"), "written");
    assert.doesNotMatch((await one.sh("virtx problem list -o json")).stdout, /guest_frozen/);
  };

  await step("a snapshot through another host waits for it, while other VMs can be changed", async () => {
    await fillCache();
    const taking = two.sh("virtx snapshot create web1 slow");
    await waitingOperation();
    await one.must("virtx vm create other --host virt1 --memory 64MiB --disk size=1MiB --start");
    await one.must("virtx snapshot create other quick && virtx vm kill other --yes");
    await waitingOperation();
    const { code, stderr } = await taking;
    assert.equal(code, 0, stderr);
    assert.doesNotMatch(stderr, /crash-consistent|frozen/);
    assert.deepEqual(await consistencies(one, "web1"), { slow: "frozen" });
    await requireThawed();
  });

  for (const command of sampleOf(COPIES, 1)) {
    await step(`${command} can be cancelled, and the guest is a problem until it is thawed`, async () => {
      await fillCache();
      const copying = one.sh(`virtx ${command}`);
      await two.must(`virtx operation cancel ${await waitingOperation()}`);
      assert.match((await copying).stderr, /cancelled/);
      await one.shows("virtx problem list -o json", /guest_frozen/);
      await requireThawed();
      assert.deepEqual(await consistencies(one, "web1"), { slow: "frozen" });
      assert.deepEqual(await guest.pending(), []);
    });
  }

  await step("a daemon that was killed meanwhile thaws it after its restart", async () => {
    await fillCache();
    await one.must("virtx vm backup web1 --no-wait");
    await waitingOperation();
    await cluster.killDaemon(1);
    await cluster.startDaemon(1);
    await requireThawed();
  });

  await step("a migration keeps the opt-out, and corrects the clock", async () => {
    await cluster.agreed();
    await one.must("virtx vm update web1 --fs-freeze no");
    await guest.run("date -s 2020-01-01");
    await one.must("virtx vm migrate web1 --host virt2");
    await guest.rejoin(two.host);
    await guest.shows("date +%Y", new RegExp(String(new Date().getUTCFullYear())));
    await two.must("virtx snapshot create web1 plain");
    assert.equal((await consistencies(two, "web1")).plain, "crash");
  });
});
