// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { until } from "../../../../scripts/lab/until.ts";
import { esxiVmx, proxmoxConf, toEsxiDisk } from "../../../support/imports/originals.ts";
import { CliHost } from "../../support/cli_host.ts";
import { borrowLab } from "../../support/shared_lab.ts";

const FLAGS = "--live --cpu-model maximum --net bridge=br0 2>&1";

Deno.test("guests start on the disks of ESXi and Proxmox, which QEMU copies and leaves as they are", async () => {
  await using lab = await borrowLab({ hosts: 1 });
  const desk = await CliHost.set(lab.cluster, 1);
  await desk.must(`set -e; mkdir /vms/ds/old; seq 200000 > data; truncate -s 32M data
    ${toEsxiDisk("data", "/vms/ds/old/db.vmdk")}
    qemu-img convert -O qcow2 -o preallocation=metadata data /vms/ds/old/vm-100-disk-0.qcow2
    echo '${esxiVmx("db", ["db.vmdk"])}' > /vms/ds/old/db.vmx
    echo '${proxmoxConf("mail", ["local:100/vm-100-disk-0.qcow2"])}' > /vms/ds/old/100.conf`);
  const originals = (): Promise<string> => desk.must("cd /vms/ds/old; cksum *; stat -c '%a %u %y' *");
  const before = await originals();

  assert.match(
    await desk.must(`virtx vm import-ova /vms/ds/old/db.vmx ${FLAGS}`),
    /ens192[^]*--keep-nic-names/,
  );
  assert.doesNotMatch(await desk.must(`virtx vm import-ova /vms/ds/old/100.conf ${FLAGS}`), /rename/);
  for (
    const { uuid, fields: { name } } of await until("both VMs", async () => {
      const vms = await lab.cluster.vms(1);
      return vms.length === 2 ? vms : undefined;
    }, 60_000)
  ) {
    const xml = await until(
      `the copy of ${name}`,
      async () => {
        const xml = await desk.must(`virsh dumpxml --inactive ${uuid}`);
        return xml.includes("virtxd-streams") ? undefined : xml;
      },
      120_000,
      250,
    );
    assert.equal(/slot='0x12'[^>]*>\s*<\/interface>/.test(xml), name === "mail");
    assert.match(await desk.must(`virsh domstate ${uuid}`), /running/);
    const disk = `/vms/ds/${name}/disk0.qcow2`;
    assert.doesNotMatch(
      await desk.must(`qemu-img compare -U data ${disk} && qemu-img info -U ${disk}`),
      /backing/,
    );
    assert.ok(Number(await desk.must(`stat -c %s ${disk}`)) < 8 << 20, "it stays thin");
  }
  assert.equal(await originals(), before);
});
