// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { until } from "../../scripts/lab/until.ts";
import { installButtonGuest } from "../lab/support/button_guest.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import {
  DRAIN_TIMEOUT_MS,
  killDuringDrain,
  killDuringResume,
  reportOf,
  SMALL,
  startIdleVm,
  whereabouts,
} from "../lab/support/interrupted_drain.ts";
import { MigrationCluster, Traveller } from "../lab/support/migration_cluster.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { checkScene } from "../support/cli_documents.ts";
import { IS_LONG } from "../support/walk_length.ts";
import { awaitRebootRequest, interceptReboot } from "./support/reboots.ts";

/** Creates a VM on host 1 whose guest obeys the power button. */
async function createObedient(desk: CliHost, name: string, flags = ""): Promise<void> {
  const image = `/vms/ds/${name}.qcow2`;
  await installButtonGuest(desk.host, image);
  await desk.must(
    `virtx vm create --name ${name} ${SMALL} --host virt1 --disk path=${image},man=managed ${flags}`,
  );
}

// The long form of tests/lab/drain_kill_test.ts.
Deno.test(
  "a drain of 20 VMs ends with four named reasons and no orphan, although virtxd is killed five times",
  { ignore: !IS_LONG },
  async (t) => {
    const step = dependentSteps(t);
    await using up = await MigrationCluster.up(3);
    const { cluster } = up;
    const desk = await CliHost.set(cluster, 2);
    const first = await CliHost.set(cluster, 1);
    const plain = Array.from({ length: 16 }, (_, n) => `vm${n + 10}`);

    await step(
      "a host has 16 plain guests, three that cannot move, and one that writes too fast",
      async () => {
        const dirty = await Traveller.create(cluster, "dirty");
        await dirty.start();
        await desk.must("virtx host set virt1 --tags gpu");
        await first.must("ip link add only1 type bridge && ip link set only1 up");
        await startIdleVm(desk, "tagged", "--custom virtx.host-tags=gpu");
        await startIdleVm(desk, "bridged", "--net bridge=only1");
        const snapped = await startIdleVm(desk, "snapped");
        await first.must(`virsh snapshot-create-as ${snapped} before`);
        for (const name of plain) await startIdleVm(desk, name);
        await first.boot(dirty.vm);
        await dirty.dirty(1, [48, 40]);
        await cluster.agreed();
      },
    );

    await step("the preview names the three", async () => {
      const { code, stdout } = await desk.sh(
        "virtx host drain virt1 --dry-run -o 'template={name} {outcome}'",
      );
      assert.deepEqual([code, stdout.match(/^\w+(?= stayed)/gm)], [1, ["bridged", "snapped", "tagged"]]);
    });

    await step("the drain ends", async () => {
      // The guest is throttled until it would fit through, unless the deadline comes first.
      await desk.must(
        "virtx host drain virt1 --bandwidth 2MiB --deadline 8m --parallel 4 --per-target 2 --no-wait",
      );
      await killDuringDrain(desk, [0, 2, 6, 10, 16]);
      const { code, stdout, stderr } = await desk.sh(
        "virtx host drain virt1 --status -o wide",
        DRAIN_TIMEOUT_MS,
      );
      assert.equal(code, 1, stderr);
      assert.equal(stdout.match(/^vm\d+ +moved +virt[23]/gm)?.length, 16, stdout);
      assert.match(stdout, /^tagged +stayed +virt1 .*virt2, virt3: it lacks the tag "gpu"/m);
      assert.match(stdout, /^bridged +stayed +virt1 .*there is no bridge "only1"/m);
      assert.match(stdout, /^snapped +stayed +virt1 .*it has snapshots \(1\)/m);
      assert.match(stdout, /^dirty +stayed +virt1 +given up: .* MiB\/s written/m);
      assert.match(stderr, /virt1 is in maintenance and still has bridged, dirty, snapped, tagged/);
      const found = await whereabouts(desk);
      assert.equal(
        found.filter((line) => /^vm\d+ running virt[23]$/.test(line)).length,
        16,
        found.join("\n"),
      );
      assert.equal(found.filter((line) => / running virt1$/.test(line)).length, 4, found.join("\n"));
    });

    await step("post-copy moves the guest that writes too fast", async () => {
      const { stdout } = await desk.sh("virtx host drain virt1 --postcopy --bandwidth 2MiB --deadline 60s");
      assert.match(stdout, /^dirty +moved/m);
      await desk.must("virtx vm kill dirty --yes");
    });

    await step("the resume brings all back, although virtxd is killed again", async () => {
      await killDuringResume(desk);
      assert.deepEqual((await whereabouts(desk)).filter((line) => !/ running virt1$/.test(line)), [
        "dirty poweroff virt1",
      ]);
    });
  },
);

Deno.test("guests that cannot migrate live are shut down, and hosts reboot in turn", async (t) => {
  const step = dependentSteps(t);
  await using up = await MigrationCluster.up(2);
  const { cluster } = up;
  const desk = await CliHost.set(cluster, 1);
  const second = await CliHost.set(cluster, 2);
  await desk.must("virtx host set virt1 --tags gpu");
  await createObedient(desk, "plain");
  await createObedient(desk, "tagged", "--custom virtx.host-tags=gpu");
  await createObedient(desk, "unmovable", "--custom virtx.drain=restart");
  await createObedient(desk, "idle");
  // Only libvirt itself refuses to migrate a guest with shared memory, so the drain learns it by trying.
  const vm = (await desk.must("virtx vm get unmovable -o 'template={uuid}'")).trim();
  const shared = "<shmem name='shared'><model type='ivshmem-plain'/><size unit='M'>1</size></shmem>";
  await desk.must(
    `virsh dumpxml --inactive ${vm} | sed "s#</devices>#${shared}&#" | virsh define /dev/stdin`,
  );
  await desk.must("virtx vm start plain tagged unmovable");

  await step("the plan names the VM that the cluster cannot take over", async () => {
    const { code, stdout } = await desk.sh("virtx plan");
    assert.equal(code, 1);
    assert.match(stdout, /^Does not fit without virt1[^]*^tagged +16 MiB +virt2: it lacks the tag "gpu"/m);
    await desk.shows("virtx cluster status", /N\+1 +no: without virt1/);
    await desk.must("virtx plan --lose virt2 --add '2x(1cpu,16MiB)'");
  });

  await step("a drain shuts down what cannot migrate, and a start moves a VM off the host", async () => {
    const outcomes = await desk.must("virtx host drain virt1 --for upgrade --shutdown --yes");
    assert.match(
      outcomes,
      /^plain +moved +virt2[^]*^tagged +stopped +virt1[^]*^unmovable +restarted +virt2[^]*^idle +off/m,
    );
    assert.match(await desk.must("virtx vm start idle"), /^idle: migrated from virt1 to virt2, and started/);
    assert.match(await desk.must("virtx host list"), /^virt1 +active, maintenance/m);
    await desk.must("virtx vm kill unmovable idle --yes && virtx host resume virt1");
    assert.deepEqual(await whereabouts(desk), [
      "idle poweroff virt2",
      "plain running virt1",
      "tagged running virt1",
      "unmovable poweroff virt1",
    ]);
  });

  await step("the hosts reboot one after the other", async () => {
    for (const { host } of [desk, second]) await interceptReboot(host);
    const before = await whereabouts(desk);
    const command = desk.sh("virtx cluster reboot --shutdown --yes -o json", DRAIN_TIMEOUT_MS);
    for (const n of [2, 1]) {
      await awaitRebootRequest(cluster.host(n));
      if (n === 1) assert.equal((await command).code, 0, (await command).stderr);
      await cluster.host(n).crash();
      await cluster.boot(n);
    }
    checkScene("cluster reboot", (await command).stdout);
    await until(
      "virt1 to resume",
      async () => (await reportOf(cluster))?.phase === "resumed" || undefined,
      DRAIN_TIMEOUT_MS,
    );
    const after = await CliHost.set(cluster, 2);
    assert.deepEqual(await whereabouts(after), before);
    await after.shows("virtx cluster reboot --status", /has completed: 2 of 2 done/);
  });
});
