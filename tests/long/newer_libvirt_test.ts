// SPDX-License-Identifier: GPL-2.0-or-later
/** The fixtures are what libvirt 12.8 prints for VMs that virtxd has defined. */
import assert from "node:assert/strict";
import { parseSummary } from "../../lib/domain_xml/summary.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { fixture } from "../support/fixtures.ts";
import { numberedUuid } from "../support/vm_info.ts";

Deno.test("VMs of a newer libvirt start on this one", async (t) => {
  // Without certificates, so that the test can write the records of a lost host.
  await using lab = await TestLab.up({ hosts: 1, certified: false });
  await using cluster = await LabCluster.start(lab);
  const cli = await CliHost.set(cluster);
  const write = (path: string, text: string) => cli.host.exec(["tee", path], { stdin: text });
  const newer = async (firmware: string): Promise<string> => {
    await cli.must(`qemu-img create -q -f qcow2 /vms/ds/${firmware}.qcow2 8M`);
    return fixture(`domain_xml/libvirt-12.8/${firmware}-inactive.xml`)
      .replace("small.qcow2", `${firmware}.qcow2`).replace("/usr/bin/", "/usr/local/bin/");
  };

  await t.step("from the registry, as in a failover", async () => {
    const xml = await newer("uefi");
    const { uuid } = parseSummary(xml);
    const directory = `/vms/xml/${numberedUuid(7)}`;
    await cli.must(`mkdir -p ${directory}`);
    await write(`${directory}/${uuid}.xml`, xml);
    assert.doesNotMatch(await cli.must(`virtx vm register ${uuid} --host virt1 --yes 2>&1`), /settings/);
    await cli.must("virtx vm start uefi");
    assert.match(await cli.must(`virsh dumpxml ${uuid}`), /OVMF_CODE_4M\.fd.*tpm-crb.*<model type='virtio'/s);
    await cli.must("virtx vm kill uefi --yes");
  });

  await t.step("from a file, where an unknown setting may be a typo", async () => {
    const xml = await newer("bios");
    await write("/tmp/typo.xml", xml.replace("heads=", "haeds="));
    assert.match((await cli.sh("virtx vm import --yes -f /tmp/typo.xml")).stderr, /not support \S+@haeds/);
    await write("/tmp/bios.xml", xml);
    await cli.must(
      "virtx vm import --yes -f /tmp/bios.xml && virtx vm start bios && virtx vm kill bios --yes",
    );
  });

  await t.step("from a backup", async () => {
    await cli.must("virtx vm backup bios");
    const file = (await cli.must("find /vms -path '*backups*' -name '*.xml'")).trim();
    const manifest = (await cli.must(`grep -l checksums $(dirname ${file})/*.json`)).trim();
    const fields = JSON.parse(await cli.must(`cat ${manifest}`));
    await write(manifest, JSON.stringify({ ...fields, sha256: undefined, checksums: undefined }));
    const xml = await cli.must(`cat ${file}`);

    await write(file, xml.replace("</os>", "<future/></os>"));
    const { stdout, stderr } = await cli.sh("virtx backup restore bios --name copy --dry-run");
    assert.match(stdout + stderr, /it needs settings .*: os\/future/);
    await write(file, xml.replace("heads=", "device='virtio-vga' future='on' heads="));
    const said = await cli.must("virtx backup restore bios --name copy --start 2>&1");
    assert.match(said, /it loses settings .*: devices\/video\/model\/@future/);
  });
});
