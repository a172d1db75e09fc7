// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import project from "../../deno.json" with { type: "json" };
import { awaitedLater } from "../../lib/std/background.ts";
import { DEB_NAME } from "../../scripts/distribution/deb.ts";
import { installLine } from "../../scripts/lab/real_image.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { previousPackage } from "../long/support/release/previous_package.ts";
import { PREVIOUS_RELEASE } from "../long/support/version_before.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { TempDir } from "../support/temp_dir.ts";
import { installPackage, packageIn } from "./support/setup.ts";
import { StockHost } from "./support/stock_host.ts";
import { StockVm } from "./support/stock_vm.ts";

Deno.test(`apt upgrades a stock Debian host from ${PREVIOUS_RELEASE.version} while a guest runs`, async (t) => {
  await using dir = await TempDir.create();
  const previous = awaitedLater(previousPackage());
  const present = awaitedLater(packageIn(dir.path));
  // init issues the certificates.
  await using lab = await TestLab.up({ hosts: 1, real: true, sanlock: true, certified: false });
  await using host = await StockHost.connect(lab.host());
  const steps = dependentSteps(t);
  const step = (name: string, run: () => Promise<void>) => steps(name, () => host.explaining(run));
  const daemonVersion = async () => JSON.parse(await host.must("virtx host list -o json"))[0].version;
  let vm: StockVm;

  await step("the package of the release runs a guest, and backs it up", async () => {
    await installPackage(host, await previous);
    await host.must("mkdir -p /vms/ds; virtxd init --leases --force");
    await host.shows("sanlock client gets", /^s \S+ *$/m); // "ADD" follows while it joins
    assert.equal(await daemonVersion(), PREVIOUS_RELEASE.version);
    vm = await StockVm.create(host, "web", "--start");
    await vm.write();
    await vm.backUp("full");
    await vm.write();
  });

  await step("the upgrade restarts virtxd, and leaves the guest running", async () => {
    const guests = await host.guests();
    const daemon = await host.property("MainPID");
    await host.host.install(await present, `/root/${DEB_NAME}`);
    await host.must(await installLine("./virtxd"));
    await host.restarted(daemon);
    await host.shows("virtx cluster status >/dev/null && echo healthy", /healthy/);
    assert.equal(await daemonVersion(), project.version);
    assert.equal(await host.guests(), guests);
    await host.must("virtxd doctor >&2");
  });

  await step("this version continues the chain of backups under AppArmor", async () => {
    await vm.write();
    await vm.backUp("incremental");
  });

  await step("a restore brings back the writes of both versions, and the guest is confined", async () => {
    await vm.virtx("vm kill @ --yes");
    await host.must(`qemu-io -c 'write -q -P 99 0 1M' ${await vm.topFile()}`);
    await vm.virtx("backup restore @ --yes");
    await vm.virtx("vm start @");
    await vm.check(0);
    await vm.virtx("vm kill @ --yes");
  });
});
