// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { CliHost } from "../../support/cli_host.ts";
import { LabCluster } from "../../support/lab_cluster.ts";
import { TestLab } from "../../support/test_lab.ts";

Deno.test("a support bundle has the state and logs of a host, and none of its secrets", async () => {
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab, {
    args: ["--log-level", "debug"],
    env: { AWS_SECRET: "PLANTED-env" },
  });
  const cli = await CliHost.set(cluster);
  const token = (await cli.must("virtx token create me --role admin")).trim();
  await cli.must(`set -e
    echo PLANTED-secret >password; virtx secret set pw --cloud-init password --file password
    virtx notify add chat http://127.0.0.1:9/hooks/PLANTED-hook
    virtx notify test chat || true
    echo '{name: web, memory: 64MiB, disks: [{size: 1MiB}], description: PLANTED-text,
      custom: {db: PLANTED-custom}, smbios: {oem: [PLANTED-oem]}}' >web.yaml
    vm=$(virtx vm create --file web.yaml --start -q)
    echo PLANTED-console | tee -a /var/log/libvirt/qemu/{$vm-console.virtx,other.log}
    printf 'vnc_password = "PLANTED vnc"\\n# was PLANTED-comment\\n' >>/etc/libvirt/qemu.conf
    mkdir -p /etc/virtxd; echo 'image-mirror = "http://me:PLANTED-url@127.0.0.1:9"' >>/etc/virtxd/virtxd.toml
    { echo 'pasted ${token}'; grep -rl 'PRIVATE KEY' /var/lib/virtxd | xargs cat; } >>/var/log/sanlock.log`);
  const keys = [
    ...(await cli.must("cat /var/log/sanlock.log")).matchAll(
      /BEGIN [A-Z ]*PRIVATE KEY-----(?:\n|\\n)(.{64})/g,
    ),
  ];
  assert.ok(keys.length > 0);

  const [{ missing }] = JSON.parse(await cli.must("virtx support-bundle b.tar.gz -o json"));
  assert.deepEqual(missing, []);
  assert.equal(await cli.must("stat -c %a b.tar.gz"), "600\n");
  const lines = (await cli.must("tar -xzOf b.tar.gz")).split("\n");
  for (const secret of ["PLANTED", token.slice(-32), ...keys.map(([, key = ""]) => key)]) {
    assert.deepEqual(lines.filter((line) => line.includes(secret)), []);
  }
  const expected = {
    "cluster/vms.json": /"name": "web"/,
    "cluster/problems.json": /"items"/,
    "hosts/virt1/doctor.json": /"host": "virt1"/,
    "hosts/virt1/versions.json": /"qemu": "\d+\.\d+\.\d+"/,
    "hosts/virt1/settings.json": /"logLevel": "debug"/,
    "hosts/virt1/virtxd.log": /starting/,
    "hosts/virt1/virtxd.toml": /\[redacted\]@127/,
    "hosts/virt1/qemu.conf": /vnc_password = \[redacted\]/,
    "hosts/virt1/qemu.log": /-smbios \[redacted\]/,
    "hosts/virt1/sanlock.log": /pasted vxt_\[redacted\]/,
  };
  for (const [name, pattern] of Object.entries(expected)) {
    assert.match(await cli.must(`tar -xzOf b.tar.gz virtx-support/${name}`), pattern);
  }
  assert.match((await cli.sh("virtx support-bundle b.tar.gz")).stderr, /Cannot write "b.tar.gz"/);
});
