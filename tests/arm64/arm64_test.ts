// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { packageFor } from "../../scripts/distribution/other_architecture.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { CountingGuest } from "../stock/support/counting_guest.ts";
import { StockHost } from "../stock/support/stock_host.ts";
import { TempDir } from "../support/temp_dir.ts";

Deno.test("the arm64 package works on an emulated arm64 Debian 13 with KVM", async (t) => {
  await using dir = await TempDir.create();
  const { deb } = await packageFor("aarch64", dir.at("work"), dir.path);
  await using lab = await TestLab.up({ hosts: 1, real: true, platform: "arm64", certified: false });
  await using host = await StockHost.connect(lab.host());
  const step = (name: string, task: () => Promise<void>): Promise<boolean> =>
    t.step(name, () => host.explaining(task));
  const definition = async (vm: string): Promise<string> =>
    await host.must(`virsh dumpxml ${await host.virtx(`vm get ${vm} -o template={uuid}`)}`);

  const isInstalled = await step("dpkg installs it, and install finds KVM", async () => {
    await host.host.install(deb, "/root/virtxd.deb");
    const output = await host.must("dpkg --install /root/virtxd.deb 2>/dev/null; virtxd install 2>&1");
    assert.match(output, /virtxd is running/);
    assert.doesNotMatch(output, /no KVM/);
    assert.match(await host.virtx("host list -o json"), /aarch64/);
  });
  if (!isInstalled) return;

  await step("Secure Boot is off unless it is wanted, and can be turned off again", async () => {
    await host.virtx("vm create --name win --os windows11 --memory 1GiB --disk size=16MiB");
    assert.match(await definition("win"), /AAVMF_VARS\.ms\.fd[^]*<input type='tablet' bus='usb'/);
    await host.virtx("vm update win --no-secure-boot --yes");
    assert.match(await definition("win"), /AAVMF_CODE\.no-secboot\.fd/);
  });

  await step("launch offers the images for arm64", async () => {
    const output = await host.virtx("launch debian --memory 512MiB --net bridge=br0 --dry-run -o json");
    assert.match(output, /debian-13-arm64/);
  });

  await step("an unsigned Linux boots with the defaults, and gets more CPUs at its next start", async () => {
    await host.must("cp /root/guest.qcow2 /vms/ds/");
    const disks = "--disk /vms/ds/guest.qcow2 --disk size=8MiB";
    await host.virtx(`vm create --name linux --memory 384MiB --max-cpus 2 ${disks} --start`);
    try {
      const guest = await CountingGuest.find(host, "linux");
      await guest.writes(/ aarch64$/);
      assert.match(await guest.xml(), /<domain type='kvm'/);
      await guest.survives("vm update linux --cpus 2");
      assert.match(await host.virtx("vm get linux -o json"), /the CPUs from 1 to 2/);
    } finally {
      await host.virtx("vm kill linux --yes");
    }
  });
});
