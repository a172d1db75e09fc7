// SPDX-License-Identifier: GPL-2.0-or-later
/** Disks that look alike, and hardware that only other tools define. */
import assert from "node:assert/strict";
import { TwoSites } from "../../../lab/support/two_sites.ts";
import {
  diskPathsOf,
  type ForeignDomain,
  foreignXml,
  machineLines,
} from "../../../support/foreign_domains.ts";

const FILES = ["/vms/ds/web/a.qcow2", "/vms/ds/web/b.qcow2"] as const;
const FOREIGN: ForeignDomain = {
  name: "mail",
  title: "Mail / calendar of the second floor (Zürich)",
  vcpus: "<vcpu>2</vcpu>",
  cpu: "<cpu><topology sockets='1' cores='1' threads='2'/></cpu>",
  disks: ["<target dev='vda' bus='virtio'/><serial>7c9e6679-7425-40de-944b-e07fc1f90ae7</serial>"],
  nics: [],
};

Deno.test("each device stays itself", async (t) => {
  await using sites = await TwoSites.up();
  const a = sites.desk(1);
  const b = sites.desk(2);
  const vm = await sites.replicatedVm("web");
  const comparisons = (): number =>
    sites.hosts.daemon(vm.at).process.output.split("has to be compared").length - 1;
  const follows = async (): Promise<void> => {
    await sites.sync(vm);
    await sites.requirePoint(3 - vm.at, vm, vm.content);
  };
  const backUp = async (): Promise<string> => {
    const answer = await vm.must("vm backup");
    const directory = `/vms/ds/.virtxd/backups/${vm.uuid}/${(await vm.backups()).at(-1)?.name}`;
    await vm.requireFiles([0, 1].map((n) => `${directory}/disk${n}.qcow2`), vm.content, "the backup");
    return answer;
  };
  const overwrite = async (from: 0 | 1): Promise<void> => {
    await sites.desk(vm.at).must(`cp ${FILES[from]} ${FILES[1 - from]}`);
    vm.content = FILES.map(() => structuredClone(vm.content[from] ?? assert.fail()));
  };

  await t.step("all disks are incremental, and keep no old bitmaps", async () => {
    await backUp();
    await vm.write(6);
    await follows();
    assert.doesNotMatch(await backUp(), /lost/);
    await vm.must("vm kill --yes");
    await follows();
    assert.equal(comparisons(), 0);
    for (const file of FILES) {
      const info = await a.must(`qemu-img info -U ${file}`);
      assert.equal(info.match(/name: virtxd-/g)?.length, 2, info);
    }
  });

  await t.step("a disk that was overwritten with its sibling is copied anew", async () => {
    await overwrite(0);
    await vm.must("vm start");
    await follows();
    assert.match(await backUp(), /record of changes is lost/);
    assert.equal(comparisons(), 1);
  });

  await t.step("also right after a switchover, and while the VM is off", async () => {
    await vm.write(6);
    await vm.must("vm kill --yes");
    await vm.must("vm switchover --yes");
    vm.at = 2;
    await follows();
    assert.equal(comparisons(), 0);
    await overwrite(1);
    await follows();
  });

  await t.step("macvtap NICs return, whether they were mapped or left out", async () => {
    const create = "virtx vm create --name tap --cpu-model maximum --memory 64MiB --disk size=1MiB -q";
    const uuid = (await a.must(`${create} --net bridge=br0`)).trim();
    for (const mac of ["52:54:00:00:00:01", "52:54:00:00:00:02"]) {
      await a.must(`virsh attach-interface ${uuid} direct br0 --model virtio --mac ${mac} --config`);
    }
    await a.shows("virtx vm export tap", /52:54:00:00:00:02/);
    const state = (): Promise<string> =>
      a.must(`virtx vm export tap && virsh dumpxml ${uuid} | sed -n '/<interface/,/<.interface/p'`);
    const before = await state();
    await sites.refuses(1, "virtx vm switchover tap --check", /dry run fails/);
    await a.must("virtx vm replicate tap --to b --every 1d --net 52:54:00:00:00:02=bridge:br0");
    await a.must("virtx replica sync tap && virtx vm switchover tap --check");
    assert.match(await a.must("virtx vm switchover tap --yes"), /direct:br0 is left out/);
    assert.doesNotMatch(await b.must("virtx vm export tap"), /direct/);
    assert.doesNotMatch(await b.must("virtx vm switchover tap --yes"), /left out|cannot return|not restored/);
    assert.equal(await state(), before);
  });

  await t.step("another tool's VM is promoted with its shape", async () => {
    await a.must(`mkdir -p /vms/ds/old; qemu-img create -f qcow2 ${diskPathsOf(FOREIGN)[0]} 8M`);
    await a.host.exec(["virsh", "define", "/dev/stdin"], { stdin: foreignXml(FOREIGN, "qemu") });
    const uuid = (await a.must("virsh domuuid mail")).trim();
    await a.shows("virtx vm list", /Mail/);
    const machine = machineLines(await a.must(`virsh dumpxml --inactive ${uuid}`));
    await a.must(`virtx vm import ${uuid} --yes && virtx vm replicate ${uuid} --to b --every 1d`);
    await sites.until(1, uuid, ({ synced }) => synced > 0);
    await b.must(`virtx replica promote ${uuid} --yes`);
    assert.deepEqual(machineLines(await b.must(`virsh dumpxml --inactive ${uuid}`)), machine);
  });
});
