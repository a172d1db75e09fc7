// SPDX-License-Identifier: GPL-2.0-or-later
/** The space of disks: what they take, what can be freed, and what VMs can share. */
import assert from "node:assert/strict";
import { HostProcess } from "../../scripts/lab/host_process.ts";
import { until } from "../../scripts/lab/until.ts";
import { CliHost } from "./support/cli_host.ts";
import { borrowLab } from "./support/shared_lab.ts";

const SMALL = "--cpu-model maximum --memory 64MiB";

Deno.test("the space of disks", async (t) => {
  await using lab = await borrowLab({ hosts: 2 });
  const { cluster } = lab;
  const cli = await CliHost.set(cluster);
  const refusal = async (line: string) => (await cli.sh(line)).stderr;

  await t.step("sparsify frees zeros in all layers, and changes no byte", async () => {
    const disks = "--disk /vms/ds/z/a.qcow2,size=64MiB --disk /vms/ds/z/b.raw,size=8MiB,prov=thick";
    await cli.must(`virtx vm create --name z --host virt1 ${SMALL} ${disks}`);
    const fill = "-c 'write -P 0 0 20M' -c 'write -P 7 5000000 3'";
    await cli.must(`qemu-io ${fill} /vms/ds/z/a.qcow2 && virtx snapshot create z s`);
    await cli.must(`qemu-io ${fill} /vms/ds/z/a.layer-*`);
    const usage = async () => JSON.parse(await cli.must("virtx vm disks z -o json"));
    const [before] = await usage();
    const { id, ...figures } = before;
    assert.match(id, /^n[0-9a-f]{11}$/);
    assert.deepEqual(figures, { vm: "z", path: "/vms/ds/z/a.qcow2", size: 64, physical: 42, snapshots: 21 });
    const sums = await cli.must("md5sum /vms/ds/z/*");

    // A probe with qemu-img would take a lock too, and qemu-io could then fail to open the image.
    {
      const hold = ["stdbuf", "-oL", "qemu-io", "-c", "length", "-c", "sleep 600000", "/vms/ds/z/a.qcow2"];
      await using holder = await HostProcess.spawn(cli.host, hold);
      await until("qemu-io to open the image", () => /^64 MiB/.test(holder.output) || undefined, 60_000);
      assert.match(await refusal("virtx vm sparsify z"), /another program has ".*a.qcow2" open/);
    }

    assert.match(
      await cli.must("virtx vm sparsify z"),
      /40 ?MiB freed; skipped, because they are not thin files.*b\.raw/,
    );
    assert.equal(await cli.must("md5sum /vms/ds/z/*"), sums);
    assert.deepEqual((await usage()).map(({ physical }: { physical: number }) => physical), [9, 2]);
  });

  await t.step("VMs of two hosts share a disk that nobody writes to", async () => {
    const data = "/vms/ds/data.qcow2";
    await cli.must(
      `virtx vm create --name a --host virt1 ${SMALL} --disk size=1MiB --disk ${data},size=1MiB`,
    );
    const second = `virtx vm create --name b --host virt2 ${SMALL} --disk size=1MiB --start --disk ${data}`;
    assert.match(await refusal(`${second},readonly=yes`), /is written by VM "a".*make it readonly there/);
    await cli.must(`virtx vm update a --disk ${data},readonly=yes`);
    assert.match(await refusal(second), /is read by VM "a"/);
    await cli.must(`${second},readonly=yes`);
    assert.match(await refusal(`virtx vm update a --disk ${data},readonly=no`), /is read by VM "b"/);
    await cli.must("virtx vm clone a c && virtx vm start a && virtx vm migrate a");
    await cli.must("virtx snapshot create a s && virtx vm backup a && virtx backup restore a --name d");
    assert.doesNotMatch(await cli.must("ls /vms/ds"), /data.layer/);
    for (const vm of ["a", "c", "d"]) {
      assert.match(await cli.must(`virtx vm get ${vm}`), /data.qcow2.*read-only/);
    }
    await cli.must("virtx vm kill a b --yes && virtx vm delete b c d --storage --yes");
    await cli.sh("virtx vm delete a --storage --yes");
    await cli.must(`test -f ${data}`);
  });
});
