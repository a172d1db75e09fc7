// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { installVirtxd } from "../../scripts/lab/bare_host.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { StockHost } from "../stock/support/stock_host.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { startLinux } from "./support/linux.ts";

Deno.test("a Linux guest keeps writing under KVM, on an emulated Debian 13", async (t) => {
  await using lab = await TestLab.up({ hosts: 1, real: true, platform: "kvm", certified: false });
  await using host = await StockHost.connect(lab.host());
  const dependent = dependentSteps(t);
  const step = (name: string, task: () => Promise<void>): Promise<void> =>
    dependent(name, () => host.explaining(task));
  await installVirtxd(host.host);
  assert.doesNotMatch(await host.must("virtxd install 2>&1"), /no KVM/);
  const guest = await startLinux(host, "linux", ["--max-cpus 2", "--net bridge=br0"]);

  await step("the guest boots with the defaults, and finds KVM's clock", async () => {
    await guest.writes(/cpus=0 .*kvm-clock/);
    assert.match(await guest.xml(), /<domain type='kvm'[^]*io='io_uring'/);
  });
  await step("hotplug gives it a vCPU and a disk", async () => {
    await guest.survives("vm update linux --cpus 2 --disk size=8MiB", /cpus=0-1 .*vdc/);
  });
  await step("a full and an incremental backup have its data", async () => {
    await guest.backUp();
    await guest.backUp();
    assert.match(await host.virtx("backup list linux"), /incremental/);
  });
  // libvirt would not resume this guest: with two cores it has cmp_legacy, which the emulated host lacks.
  await step("it runs on after a memory snapshot, and gets a NIC", async () => {
    await guest.survives("snapshot create linux one --memory");
    await guest.survives("vm update linux --net bridge=br0", /eth1/);
  });
});
