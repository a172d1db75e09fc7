// SPDX-License-Identifier: GPL-2.0-or-later
/** Hosts die at awkward moments, and people do things meanwhile. Fence devices only shorten the waits. */
import assert from "node:assert/strict";
import { delay } from "../../../../lib/std/delay.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { HA_PATIENCE_MS, untilShown } from "../../../lab/support/ha_status.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { restarts } from "../../support/ha_cases.ts";
import { HaLab } from "../../support/ha_lab.ts";
import { fenceAll } from "../../support/lab_bmc.ts";

const virtx = async (ha: HaLab, n: number, line: string) =>
  await (await CliHost.set(ha.cluster, n)).must(line);

Deno.test("a VM is neither lost nor started twice, whatever happens around the death of its host", async (t) => {
  const step = dependentSteps(t);
  await using ha = await HaLab.up({ hosts: 2, writers: [1] });
  await using held = new AsyncDisposableStack();
  await fenceAll(held, ha);
  const { cluster, writer: { uuid } } = ha;
  /** @param act gets the host of the VM, and the other one */
  const mishap = (name: string, act: (home: number, other: number) => Promise<unknown>) =>
    step(name, () =>
      ha.explained(async () => {
        await ha.forgetTroubles();
        const home = await ha.hostOf();
        await act(home, 3 - home);
        await ha.heal();
      }));

  for (const end of ["source", "target"]) {
    await mishap(`the ${end} of a live migration loses its power`, async (home, other) => {
      // The guest has so little memory that it would arrive within a second, even at the lowest bandwidth.
      const stall = "INPUT -p tcp --dport 49152 -m quota ! --quota 65536 -j DROP";
      await virtx(ha, other, `iptables --wait --insert ${stall}`);
      await virtx(ha, home, `virtx vm migrate db1 --host virt${other} --no-wait`);
      const isStalled = async () =>
        /^ *[1-9].* DROP .*dpt:49152/m.test(await virtx(ha, other, "iptables --wait -nvxL INPUT")) ||
        undefined;
      await until("the migration to stall", isStalled, HA_PATIENCE_MS);
      assert.deepEqual(await ha.runsOn(uuid), [1, 2]);
      if (end === "source") {
        await ha.host(home).crash();
        await virtx(ha, other, `iptables --wait --delete ${stall}`);
        return await untilShown(cluster, other, uuid, { state: "running", host: cluster.uuid(other) });
      }
      await ha.host(other).crash();
      await untilShown(cluster, home, cluster.uuid(other), { state: "fenced" });
    });
  }

  for (const point of ["restart.begun", "restart.registered"]) {
    await mishap(`its restart goes on after virtxd was killed at ${point}`, async (home, other) => {
      await ha.haltAt(other, point);
      const before = await ha.writer.written.marker();
      await ha.host(home).crash();
      await cluster.daemon(other).says("halted at a fault point", HA_PATIENCE_MS);
      await cluster.killDaemon(other);
      await ha.repair();
      await ha.writer.written.writtenSince(before, HA_PATIENCE_MS);
    });
  }

  await mishap("people register and start it by hand while it is being restarted", async (home, other) => {
    const cli = await CliHost.set(cluster, other);
    const meddling =
      `for i in $(seq 12); do virtx vm register db1 --host virt${other} --yes; virtx vm start db1; ` +
      `virsh start ${uuid}; sleep 1; done`;
    await restarts(ha, () => ha.host(home).crash().then(() => cli.sh(meddling)).then(() => {}));
  });

  await mishap(
    "its first host returns when the second has changed it, and has died too",
    async (home, other) => {
      await restarts(ha, () => ha.host(home).crash());
      await virtx(
        ha,
        other,
        "virtx vm kill db1 --yes && virtx vm update db1 --custom mark=new && virtx vm start db1",
      );
      await untilShown(cluster, other, uuid, { state: "running" });
      await ha.host(other).crash();
      await restarts(ha, () => ha.repair([home]));
      assert.match(await ha.host(home).exec(["virsh", "dumpxml", uuid]), /name=.mark.>new/);
    },
  );

  await step("a VM that was deleted while its first host was off does not come back with it", async () => {
    const home = await ha.hostOf(), other = 3 - home;
    await ha.host(home).exec(["virsh", "autostart", uuid]);
    await restarts(ha, () => ha.host(home).crash());
    await virtx(ha, other, "virtx vm kill db1 --yes && virtx vm delete db1 --yes");
    const { starts } = await ha.writer.written.marker();
    await ha.repair();
    await delay(45_000);
    assert.equal((await ha.writer.written.marker()).starts, starts);
    assert.equal((await virtx(ha, other, "virtx vm list -o name")).trim(), "");
  });
});

Deno.test("the VMs of a dead host are restarted although somebody has removed that host", async () => {
  await using ha = await HaLab.up({ hosts: 2, writers: [2] });
  await virtx(ha, 1, "virtx ha freeze");
  await ha.host(2).crash();
  await virtx(ha, 1, "virtx host confirm-dead virt2 --yes && virtx host remove virt2 --force --yes");
  await ha.explained(() => restarts(ha, async () => void await virtx(ha, 1, "virtx ha thaw")));
});
