// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { installGuestImage } from "../../../lab/support/lab_daemon.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";
import { uuidOf } from "../../support/live_imports.ts";
import { NODE_URL, ProxmoxNodes, SITE } from "./proxmox_nodes.ts";
import { outputOf, PLAN, RUN } from "./proxmox_plan.ts";

Deno.test("a plan reads all nodes of a Proxmox cluster over SSH", async (t) => {
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const desk = await CliHost.set(cluster);
  await using nodes = await ProxmoxNodes.start(desk);
  const oddName = "vm-101-a'b\"c$(touch${IFS}x);`d`.raw";
  await installGuestImage(desk.host, `${SITE}/guest.qcow2`);
  await desk.must(`set -e; cd ${SITE}; seq 300000 >data; truncate -s 9M data; cp data pve1/local/vm-102-disk-0
    head -c 3M data >cut; cd pve2/local/images; mkdir 101 900; cp ${SITE}/guest.qcow2 900/base-900-disk-0.qcow2
    qemu-img create -q -f qcow2 -F qcow2 -b ../900/base-900-disk-0.qcow2 101/vm-101-disk-0.qcow2`);
  await desk.host.exec(["cp", `${SITE}/data`, `${SITE}/pve2/local/images/101/${oddName}`]);
  await nodes.addVolume("pve1", "vm-103-disk-0", `${SITE}/cut`);
  const define = (node: string, vmid: number, name: string, ...lines: string[]): Promise<void> =>
    nodes.define(node, vmid, [`name: ${name}`, "memory: 128", "ostype: l26", ...lines]);
  const clone = "local:900/base-900-disk-0.qcow2/101/vm-101-disk-0.qcow2,size=32M";
  const cloneDisks = [`ide0: ${clone}`, `sata0: local:101/${oddName}`];
  await define("pve2", 101, "clone", ...cloneDisks, "onboot: 1");
  await nodes.addContainer("pve2", 200);
  await define(
    ...["pve1", 102, "ceph", "virtio0: ceph:base-900-disk-0/vm-102-disk-0,size=9M", "machine: q35"] as const,
    ...["meta: creation-qemu=9.0.2", "net0: virtio=BC:24:11:00:01:02,bridge=vmbr0"],
  );
  await define("pve1", 103, "cut", "scsi0: local-lvm:vm-103-disk-0,size=9M");
  const checksums = (): Promise<string> =>
    desk.must(`find ${SITE} -type f -print0 | sort -z | xargs -0 cksum`);

  await t.step("a login needs the node's fingerprint and a key that it accepts", async () => {
    const login = `virtx import login ${NODE_URL}`;
    const own = await nodes.fingerprint("host1");
    assert.ok((await outputOf(desk, login, false)).includes(`${own}`));
    const other = `${login} --fingerprint ${await nodes.fingerprint("host2")} --file key`;
    assert.match(await outputOf(desk, other, false), /, not SHA256:/);
    assert.match(
      await outputOf(desk, `${login} --fingerprint ${own} --file ${SITE}/host2`, false),
      /authorized_keys/,
    );
    await nodes.logIn();
  });

  await t.step("the dry run refuses a volume that is cut off, and a VMID that was reused", async () => {
    assert.match(await outputOf(desk, PLAN, true), /containers cannot be imported: 200/);
    await desk.must(`sed -i 's/^    id: "102"/&\\n    uuid: another/' import-plan.yaml`);
    const check = await outputOf(desk, `${RUN} --dry-run`, false);
    assert.match(check, /3145728 bytes/);
    assert.match(check, /not the plan's/);
    await desk.must(`sed -i '/uuid: another/d; s/^    id: "103"/&\\n    skip: true/' import-plan.yaml`);
  });

  await t.step("a VM is refused while Proxmox runs it, or would start it again", async () => {
    assert.match(await outputOf(desk, RUN, false), /--onboot 0/);
    await define("pve2", 101, "clone", ...cloneDisks);
    await desk.must(`printf 'vm: 101\\n\\tstate started\\n' >${SITE}/etc/ha/resources.cfg`);
    assert.match(await outputOf(desk, RUN, false), /ha-manager remove vm:101/);
    await desk.must(`rm ${SITE}/etc/ha/resources.cfg`);
    await nodes.setRunning("pve2", 101, true);
    const forced = "sed 's/^defaults:/&\\n  ignore_locks: true/' import-plan.yaml | virtx import run - --yes";
    assert.match(await outputOf(desk, forced, false), /cannot be shut down from here/);
    await nodes.setRunning("pve2", 101, false);
    assert.equal(await desk.must("virtx vm list -o name"), "");
  });

  await t.step("a linked clone on another node keeps its IDE disk, and the nodes are unchanged", async () => {
    const before = await checksums();
    const loginsBefore = await nodes.logins();
    await outputOf(desk, RUN, true);
    const logins = await nodes.logins() - loginsBefore;
    assert.ok(logins <= 8, `${logins} logins for two VMs, whose four files take one each`);
    await desk.must(`set -e; qemu-img compare -U ${SITE}/data /vms/ds/clone/disk1.qcow2
      qemu-img compare -U ${SITE}/guest.qcow2 /vms/ds/clone/disk0.qcow2
      qemu-img compare ${SITE}/data /vms/ds/ceph/disk0.qcow2`);
    const uuid = await uuidOf(desk, "clone");
    assert.match(await desk.must(`virsh dumpxml ${uuid}`), /bus='ide'\/>\s*<serial>QM00001/);
    assert.equal(await checksums(), before);
    assert.equal(await desk.must("find /vms/ds/.virtxd/uploads /run/virtxd/*.ssh -type f,s"), "");
  });

  await t.step("the plan's next run reports an original that somebody has started", async () => {
    await nodes.setRunning("pve2", 101, true);
    assert.match(await outputOf(desk, RUN, true), /clone: .*somebody has started the original/);
  });

  await t.step("a NIC of q35 is on the bus and in the slot that make it enp6s18", async () => {
    await desk.must("virtx vm start ceph");
    const info = `virsh qemu-monitor-command ${await uuidOf(desk, "ceph")} --hmp 'info pci'`;
    await desk.shows(info, /Bus +6, device +18, function 0:\s+Ethernet/);
  });
});
