// SPDX-License-Identifier: GPL-2.0-or-later
/** Guests under KVM. Their disks are empty, because nested KVM may run nothing but firmware. */
import assert from "node:assert/strict";
import { exists } from "../../scripts/files.ts";
import { CliHost } from "./support/cli_host.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { TestLab } from "./support/test_lab.ts";

const SMALL = "--host virt1 --memory 128MiB --disk size=16MiB";

Deno.test("guests start, change and migrate under KVM (skipped without /dev/kvm)", {
  ignore: !await exists("/dev/kvm"),
}, async (t) => {
  await using lab = await TestLab.up({ hosts: 2 });
  await using cluster = await LabCluster.start(lab, { domainType: "kvm" });
  const [one, two] = [await CliHost.set(cluster, 1), await CliHost.set(cluster, 2)];
  const create = async (name: string, flags: string): Promise<string> =>
    (await one.must(`virtx vm create --name ${name} ${SMALL} ${flags} -q`)).trim();

  await t.step("a drain moves guests of each CPU mode live, after hotplug and a snapshot", async () => {
    const models = ["host-passthrough", "host-model", "maximum"];
    const vms: string[] = [];
    for (const model of models) vms.push(await create(model, `--cpu-model ${model} --max-cpus 2 --start`));
    await one.must("virtx vm update host-passthrough --cpus 2");
    await one.must("virtx snapshot create host-model before");
    await one.must("virtx host drain virt1 --yes");
    for (const vm of vms) {
      assert.match(await two.must(`virsh domstate --reason ${vm}`), /running \(migrated\)/);
      assert.match(await two.must(`virsh dumpxml ${vm}`), /<domain type='kvm'/);
    }
    assert.equal(Number(await two.must(`virsh vcpucount --live --active ${vms[0]}`)), 2);
    await two.must("virtx snapshot delete host-model before --yes");
    await two.must(`virtx vm kill ${models.join(" ")} --yes`);
  });
});
