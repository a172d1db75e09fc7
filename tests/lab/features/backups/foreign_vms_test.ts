// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { diskPathsOf, FOREIGN_DOMAINS, foreignXml, machineLines } from "../../../support/foreign_domains.ts";
import { CliHost } from "../../support/cli_host.ts";
import { borrowLab } from "../../support/shared_lab.ts";

Deno.test("a VM of another tool runs again after it was deleted", async (t) => {
  await using lab = await borrowLab({ hosts: 1 });
  const desk = await CliHost.set(lab.cluster);
  const machineOf = async (uuid: string) => machineLines(await desk.must(`virsh dumpxml --inactive ${uuid}`));

  for (
    const [name, flag] of [
      ["topology-only", "--live"],
      ["instance-00000001", "--start"],
      ["legacy", "--start"],
    ]
  ) {
    await t.step(`${name}, restored with ${flag}`, async () => {
      const domain = FOREIGN_DOMAINS.find((one) => one.name === name) ?? assert.fail(name);
      const [path] = diskPathsOf(domain);
      await desk.must(
        `mkdir -p /vms/ds/old; qemu-img create -f qcow2 ${path} 8M; qemu-io -c 'write -P 7 0 4k' ${path}`,
      );
      await desk.host.exec(["virsh", "define", "/dev/stdin"], {
        stdin: foreignXml({ ...domain, nics: [] }, "qemu"),
      });
      const uuid = (await desk.must(`virsh domuuid ${name}`)).trim();
      await desk.shows("virtx vm list", new RegExp(`${name} `));
      await desk.must(`virtx vm import ${name} --yes && virtx vm start ${name} && virtx vm backup ${name}`);
      const machine = await machineOf(uuid);
      assert.deepEqual(
        JSON.parse(await desk.must(`virtx backup verify ${name} -o json`))[0].unrestorable,
        [],
      );
      await desk.must(`virtx vm kill ${name} --yes && virtx vm delete ${name} --yes && rm ${path}`);
      await desk.must(`virtx backup restore ${name} ${flag}`);
      assert.match(await desk.must(`virsh domstate ${uuid}`), /running/);
      await desk.shows("virtx operation list", /^(?![^]*running)/);
      await desk.must(`virtx vm kill ${name} --yes`);
      assert.deepEqual(await machineOf(uuid), machine);
      assert.doesNotMatch(
        await desk.must(`qemu-io -c 'read -P 7 0 4k' /vms/ds/${name}/disk0.qcow2`),
        /failed/,
      );
      await desk.must(`virtx backup delete ${name} --all --yes`);
    });
  }

  await t.step("a new VM has threads, and gains one while it runs", async () => {
    const uuid = (await desk.must(
      "virtx vm create --name smt --memory 64MiB --disk size=1MiB --cpu-model maximum " +
        "--cpus cores=1,threads=2 --max-cpus 4 --start -q",
    )).trim();
    await desk.must("virtx vm update smt --cpus 3 --apply now");
    const cpus = JSON.parse(
      await desk.must(`virsh qemu-monitor-command ${uuid} '{"execute":"query-cpus-fast"}'`),
    );
    const places = cpus.return.map(({ props }: { props: Record<string, number> }) =>
      `${props["core-id"]}.${props["thread-id"]}`
    );
    assert.deepEqual(places, ["0.0", "0.1", "1.0"]);
  });

  await t.step("a running VM's backup skips a disk that has just got skip-backup", async () => {
    await desk.must("virtx vm update smt --disk name=scratch,size=1MiB");
    await desk.must("virtx vm update smt --disk name=scratch,skip-backup=yes --apply now-or-refuse");
    await desk.must("virtx vm backup smt");
    const [{ disks, skipped }] = JSON.parse(await desk.must("virtx backup list smt -o json"));
    assert.deepEqual([disks.length, skipped], [1, ["/vms/ds/smt/disk1.qcow2"]]);
    await desk.must("virtx backup delete smt --all --yes");
  });
});
