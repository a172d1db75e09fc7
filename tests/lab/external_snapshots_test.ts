// SPDX-License-Identifier: GPL-2.0-or-later
/** virsh and virt-manager put overlays on disks, and backup scripts leave them behind. */
import assert from "node:assert/strict";
import { CliHost } from "./support/cli_host.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { TestLab } from "./support/test_lab.ts";

Deno.test("a disk stays the same disk under an external snapshot", async (t) => {
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const cli = await CliHost.set(cluster);
  const virtx = (line: string) => cli.must(`virtx ${line} 2>&1`);
  const refusal = (line: string) => cli.must(`! virtx ${line} 2>&1`);
  const cases = [
    ["old", "unmanaged", "os.snap1"],
    ["own", "managed", "os.snap1"],
    ["new", "unmanaged", "top.qcow2"],
  ] as const;

  // libvirt only lists the backing file after a snapshot of a running guest, as in the last case.
  for (const [name, man, file] of cases) {
    await t.step(`${man}, with the overlay ${file}`, async () => {
      const base = `/vms/ds/${name}/os.qcow2`;
      const overlay = `/vms/ds/${name}/${file}`;
      await cli.must(
        `mkdir /vms/ds/${name}; qemu-img create -f qcow2 ${base} 8M; qemu-io -c 'write -P 1 0 4k' ${base}`,
      );
      const disk = `--disk path=${base},man=${man},name=os`;
      const uuid = (await cli.must(`virtx vm create ${name} --memory 64MiB ${disk} -q`)).trim();
      const present = `$(virsh -q domblklist ${uuid} | awk '{ print $2 }')`;
      await cli.must(`virtx vm export ${name} >/tmp/old.yaml; virtx vm backup ${name}
        target=$(virsh -q domblklist ${uuid} | awk '{ print $1 }')
        ${file === "top.qcow2" ? `virtx vm start ${name}` : ""}
        virsh snapshot-create-as ${uuid} snap1 --disk-only --diskspec $target,file=${overlay}
        virtx vm kill ${name} --yes
        qemu-io -f qcow2 -c 'write -P 2 0 4k' ${overlay}`);
      await cli.shows(`virtx vm export ${name}`, new RegExp(file));

      await virtx(`vm update ${name} /tmp/old.yaml`);
      await virtx("apply /tmp/old.yaml --yes");
      assert.equal((await cli.must(`echo ${present}`)).trim(), overlay);
      assert.match(await refusal(`vm update ${name} --disk ${base}`), /backing file of its disk/);
      for (const line of [`vm backup ${name}`, `vm clone ${name} copy`, `snapshot create ${name} one`]) {
        assert.match(await refusal(line), /virsh\s+(snapshot-delete|blockcommit)/, line);
      }

      await virtx(`backup restore ${name} --yes`);
      await cli.must(`qemu-io -r -c 'read -P 1 0 4k' ${present}`);
      await virtx(`vm start ${name}`);
    });
  }
});
