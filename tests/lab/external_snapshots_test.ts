// SPDX-License-Identifier: GPL-2.0-or-later
/** virsh and virt-manager put overlays on disks, and backup scripts leave them behind. */
import assert from "node:assert/strict";
import type { Vm } from "../../lib/model/vm.ts";
import { until } from "../../scripts/lab/until.ts";
import { CliHost } from "./support/cli_host.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { TestLab } from "./support/test_lab.ts";

Deno.test("a disk stays the same disk under an external snapshot", async (t) => {
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const cli = await CliHost.set(cluster);
  const virtx = (line: string) => cli.must(`virtx ${line} 2>&1`);
  const refusal = (line: string) => cli.must(`! virtx ${line} 2>&1`);
  const read = (uuid: string): Promise<Vm> => cluster.daemon(1).json<Vm>("GET", `/vms/${uuid}`);
  const diskId = async (uuid: string): Promise<string> =>
    (await read(uuid)).def.osdisk.id ?? assert.fail(uuid);
  const problems = async (): Promise<string> =>
    JSON.stringify(await cluster.daemon(1).json("GET", "/problems"));
  const untilReported = (text: string, isReported = true): Promise<true> =>
    until(
      `the problem about ${text}`,
      async () => (await problems()).includes(text) === isReported || undefined,
      90_000,
    );
  const cases = [
    ["old", "unmanaged", "os.snap1"],
    ["own", "managed", "os.snap1"],
    ["off", "managed", "upper.qcow2"],
    ["new", "unmanaged", "top.qcow2"],
  ] as const;

  // libvirt only lists the backing file after a snapshot of a running guest, as in the last case.
  for (const [name, man, file] of cases) {
    await t.step(`${man}, with the overlay ${file}`, async () => {
      const base = `/vms/ds/${name}/os.qcow2`;
      const overlay = `/vms/ds/${name}/${file}`;
      await cli.must(
        `mkdir /vms/ds/${name}; qemu-img create -f qcow2 ${base} 8M; qemu-io -c 'write -P 1 0 8k' ${base}`,
      );
      const disk = `--disk path=${base},man=${man},name=os`;
      const uuid = (await cli.must(`virtx vm create ${name} --memory 64MiB ${disk} -q`)).trim();
      const present = `$(virsh -q domblklist ${uuid} | awk '{ print $2 }')`;
      const id = await diskId(uuid);
      await cli.must(`virtx vm export ${name} >/tmp/old.yaml; virtx vm backup ${name}
        target=$(virsh -q domblklist ${uuid} | awk '{ print $1 }')
        ${file === "top.qcow2" ? `virtx vm start ${name}` : ""}
        virsh snapshot-create-as ${uuid} snap1 --disk-only --diskspec $target,file=${overlay}
        virtx vm kill ${name} --yes
        qemu-io -f qcow2 -c 'write -P 2 0 4k' ${overlay}`);
      await untilReported(overlay);
      assert.equal(await diskId(uuid), id);

      await virtx(`vm update ${name} /tmp/old.yaml`);
      await virtx("apply /tmp/old.yaml --yes");
      assert.equal((await cli.must(`echo ${present}`)).trim(), overlay);
      assert.match(await refusal(`vm update ${name} --disk ${base}`), /backing file of its disk/);
      for (const line of [`vm backup ${name}`, `vm clone ${name} copy`, `snapshot create ${name} one`]) {
        assert.match(await refusal(line), /virsh\s+(snapshot-delete|blockcommit)/, line);
      }

      if (man === "managed") {
        await virtx(`vm delete ${name} --storage --yes`);
        await cli.must(`test ! -e ${base} -a ! -e ${overlay}`);
        await virtx(`trash restore ${name}`);
        await cli.must(`qemu-io -r -f qcow2 -c 'read -P 2 0 4k' -c 'read -P 1 4k 4k' ${present}`);
      }

      await virtx(`backup restore ${name} --yes`);
      await cli.must(`qemu-io -r -c 'read -P 1 0 4k' ${present}`);
      await virtx(`trash restore ${name} --yes`);
      await cli.must(`qemu-io -r -f qcow2 -c 'read -P 2 0 4k' -c 'read -P 1 4k 4k' ${present}`);
      assert.equal(await diskId(uuid), id);
      await virtx(`vm start ${name}`);
      await virtx(`vm kill ${name} --yes`);
      await virtx(`trash restore ${name} --yes`);
      await cli.must(`qemu-io -r -c 'read -P 1 0 4k' ${present}`);
      await virtx(`vm start ${name}`);
    });
  }

  await t.step("a stranded overlay keeps its backing file", async () => {
    const listed = await virtx(
      "storage files /vms --search /vms/ds/old/os.qcow2 -o 'template={kind}: {note}'",
    );
    assert.match(listed, /^disk: /m);
  });

  await t.step("the problem's remedies end it, and old files follow a merge and a copy", async () => {
    const uuid = (await cli.must("virtx vm create web --memory 64MiB --disk 8MiB -q")).trim();
    const id = await diskId(uuid);
    const column = (number: number) => `$(virsh -q domblklist ${uuid} | awk '{ print $${number} }')`;
    const remedy = async (pattern: RegExp): Promise<void> => {
      await untilReported("web/top");
      await cli.must("virtx vm export web >/tmp/top.yaml");
      await cli.must(pattern.exec(await problems())?.[0] ?? "false");
      await untilReported("web/top", false);
      assert.doesNotMatch(await problems(), /vm_crashed/);
    };
    const snapshot = `virsh snapshot-create-as ${uuid} --disk-only --diskspec ${column(1)},file=/vms/ds/web`;
    await cli.must(`virtx vm start web; virtx vm kill web --yes; ${snapshot}/top1.qcow2`);
    await remedy(new RegExp(`virsh snapshot-delete ${uuid} --current`));
    await cli.must(`virtx vm start web; ${snapshot}/top2.qcow2 --no-metadata`);
    await remedy(new RegExp(`virsh blockcommit ${uuid} .*? --pivot`));

    await cli.must(`virtx vm export web >/tmp/base.yaml
      virsh blockcopy ${uuid} ${column(1)} /vms/ds/web/copy.qcow2 --transient-job --wait --pivot`);
    const isFollowed = async (): Promise<true | undefined> =>
      (await read(uuid)).former_paths?.some(({ path }) => path.endsWith("/disk0.qcow2")) || undefined;
    await until("the copy to be noticed", isFollowed, 30_000);
    await virtx("vm kill web --yes");
    for (const file of ["base", "top"]) await virtx(`vm update web /tmp/${file}.yaml`);
    assert.equal((await cli.must(`echo ${column(2)}`)).trim(), "/vms/ds/web/copy.qcow2");
    assert.equal(await diskId(uuid), id);
  });
});
