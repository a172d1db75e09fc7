// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { PREVIOUS_VERSION } from "../../lib/model/cluster/previous_release.ts";
import { allowNetworkAgent } from "../../scripts/lab/bare_host.ts";
import { CREATE, Desk } from "../long/support/desk.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { MANUAL, readPages, shellBlocks } from "../support/manual.ts";
import { TestLab } from "./support/test_lab.ts";
import { uninstallFindings } from "./support/uninstall.ts";

Deno.test("uninstall names what is in the way, and returns a single host to plain libvirt", async (t) => {
  const [check = "", merge = "", remove = "", rename = "", ...others] = shellBlocks(
    readPages().get(`${MANUAL}/plain-libvirt.md`) ?? "",
  );
  assert.deepEqual(others, []);
  await using lab = await TestLab.up({ hosts: 1, bare: true });
  const host = lab.host();
  const desk = new Desk(host);
  const step = dependentSteps(t);
  await allowNetworkAgent(host);
  await desk.must("virtxd install");
  const uuid = await desk.must(`${CREATE.replace("64MiB", "192MiB")} web1 --firmware uefi --tpm -q`);
  const disk = `"$(virsh domblklist ${uuid} | awk '/qcow2/ { print $2 }')"`;
  const bitmaps = `qemu-img info -U ${disk} | grep -c 'name: ' || true`;
  const firmwareFiles = `stat -c %i /vms/ds/nvram/${uuid}.fd /var/lib/libvirt/swtpm/${uuid}/tpm2`;

  await step("a new host has no obstacle, whatever its destination", async () => {
    assert.deepEqual((await uninstallFindings(host)).obstacle, {});
    assert.deepEqual((await uninstallFindings(host, "--downgrade", PREVIOUS_VERSION)).obstacle, {});
  });

  await step("an obstacle names its VMs, and nothing is changed", async () => {
    await desk.must(`virtxd install --web
      virtx snapshot create web1 before-upgrade
      qemu-io -c 'write -P 7 1M 64k' ${disk}
      virtx vm start web1
      virtx vm backup web1
      virtx network create lan --subnet 10.77.0.0/24
      ${CREATE} 'my db' --net lan --autostart yes --start
      virtx backup job set nightly --vm web1 --pool /vms --schedule '0 0 29 2 *'`);
    const { obstacle, warning, trace } = await uninstallFindings(host);
    assert.deepEqual(obstacle, {
      "VMs with scheduled backups": ["web1"],
      "VMs on managed networks": ["my db"],
      "The only copy of the cluster's CA": ["virt1"],
    });
    assert.deepEqual(warning, {
      "VMs with snapshots": ["web1"],
      "VMs that start at boot": ["my db"],
      "VMs with TPM state in backups on /vms": ["web1"],
    });
    assert.deepEqual(trace["Dirty bitmaps and RBD snapshots of backups"], ["my db", "web1"]);
    const { code, stdout } = await host.run(["virtxd", "uninstall", "--yes"]);
    assert.equal(code, 1);
    assert.match(stdout, /^Resolve these first:\n[^]*managed networks: my db\n[^]*Nothing was changed/);
    assert.equal(await desk.must("virtx vm list -o name"), "my db\nweb1");
  });

  await step("a downgrade has none of these obstacles, and virtxd goes on", async () => {
    const said = await desk.must(`virtxd uninstall --downgrade ${PREVIOUS_VERSION} --yes`);
    assert.ok(said.includes(`Now install ${PREVIOUS_VERSION}`), said);
    await desk.must("test -e /etc/systemd/system/virtxd-guests.service; virtx vm list");
  });

  await step("the manual's steps leave no trace, and keep a VM's data, UEFI variables and TPM", async () => {
    await desk.must(`virtx backup job set nightly --disable
      virtx vm kill 'my db' web1 --yes
      virtx vm update 'my db' --remove-net lan
      echo 'correct horse battery' | virtx cluster backup /tmp/ca.backup
      ${CREATE} busy --start`);
    await desk.must(check);
    await desk.must(merge);
    const before = await desk.must(`${firmwareFiles}; pgrep qemu-system`);
    assert.notEqual(await desk.must(bitmaps), "0");
    const network = "ip -o link | grep -o 'vt[xu]\\.lan' || true; nft list tables | grep virtxd || true";
    assert.match(await desk.must(network), /vtx\.lan[^]*bridge virtxd/);

    await desk.must(remove);
    assert.notEqual((await host.run(["virtx", "vm", "list"])).code, 0);
    assert.equal(await desk.must(`${firmwareFiles}; pgrep qemu-system`), before);
    assert.equal(await desk.must(bitmaps), "0");
    assert.equal(await desk.must(network), "");
    const files = "find /etc/systemd/system /var/lib/virtxd/pki -not -type d -path '*virtxd*'";
    assert.equal(await desk.must(files), "");
    assert.equal(await desk.must("pgrep -f 'dnsmas[q].*vtx|--network-agen[t]' || true"), "");

    await desk.must(rename);
    await desk.must(`virsh snapshot-create-as 'my db' clean; virsh snapshot-revert 'my db' clean
      virsh snapshot-delete 'my db' clean
      virsh start web1`);
    assert.equal(await desk.must(`echo ${disk}`), "/vms/ds/web1/disk0.qcow2");
    assert.match(await desk.must("virsh dumpxml web1"), new RegExp(`/vms/ds/nvram/${uuid}.fd[^]*<tpm `));
    await desk.must(`virsh destroy web1; qemu-io -r -c 'read -P 7 1M 64k' ${disk}`);
  });

  await step("install takes the VMs over again", async () => {
    await desk.must("virtxd install --web; virtx vm start web1");
    assert.match(await desk.must("virtx backup list web1"), /\d{8}-\d{6}/);
  });
});
