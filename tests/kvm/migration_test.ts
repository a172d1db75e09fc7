// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { installVirtxd, secureCluster } from "../../scripts/lab/bare_host.ts";
import { silentProgress } from "../../scripts/progress.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { StockHost } from "../stock/support/stock_host.ts";
import { startLinux } from "./support/linux.ts";

Deno.test("a Linux guest under KVM migrates to an emulated host with an older CPU", async (t) => {
  await using lab = await TestLab.up({ hosts: 2, real: true, platform: "kvm", certified: false });
  await Promise.all(lab.lab.hosts.map(installVirtxd));
  await secureCluster(lab.lab.hosts, silentProgress);
  await using newer = await StockHost.connect(lab.host(1));
  await using older = await StockHost.connect(lab.host(2));
  const step = (name: string, task: () => Promise<void>): Promise<boolean> =>
    t.step(name, () => newer.explaining(() => older.explaining(task)));

  await step("the dry run refuses a guest that has the CPU of the newer host", async () => {
    await newer.virtx(
      `vm create --name native --host ${newer.host.name} --memory 64MiB --disk size=8MiB --start`,
    );
    const { code, stdout, stderr } = await newer.attempt(
      `vm migrate native --host ${older.host.name} --dry-run`,
    );
    await newer.virtx("vm kill native --yes");
    assert.match(stdout + stderr, /avx2/);
    assert.notEqual(code, 0);
  });

  const guest = await startLinux(newer, "portable", ["--cpu-model cluster"]);
  await step("a guest with the cluster's CPU model keeps writing on the older host", async () => {
    const before = await guest.writes(/kvm-clock/);
    await newer.virtx(`vm migrate portable --host ${older.host.name}`);
    guest.on = older;
    assert.ok(await guest.writes() > before);
    assert.match(await guest.xml(), /<domain type='kvm' id=/);
  });

  await step("a memory snapshot resumes it there", async () => {
    await older.virtx("snapshot create portable one --memory");
    await guest.survives("snapshot revert portable one --yes");
  });
});
