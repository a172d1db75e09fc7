// SPDX-License-Identifier: GPL-2.0-or-later
/** A host shaped like RHEL's: no qxl, and UEFI only for q35. tests/long has clusters and random hosts. */
import assert from "node:assert/strict";
import { reduceQemu } from "../../scripts/lab/reduced_qemu.ts";
import { CliHost } from "./support/cli_host.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { SMALL } from "./support/reduced_hosts.ts";
import { TestLab } from "./support/test_lab.ts";

/** Proxmox's default chipset, with UEFI. */
const PROXMOX_VM = `name: u300
memory: 64
bios: ovmf
efidisk0: local:300/vm-300-disk-0.raw,efitype=4m,size=528K
ide0: local:300/vm-300-disk-1.qcow2,size=16M
ostype: l26
`;

Deno.test("a host with a reduced QEMU gives restored and imported VMs what it has", async (t) => {
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const desk = await CliHost.set(cluster);
  const output = (line: string): Promise<string> => desk.must(`${line} 2>&1`);
  await desk.must(`virtx vm create desk ${SMALL} --video qxl --disk size=8MiB && virtx vm backup desk`);
  await reduceQemu(lab.host(1), { modules: ["hw-display-qxl"], firmware: "q35" });

  await t.step("a VM with qxl cannot start, and its backup restores with another card", async () => {
    assert.match((await desk.sh("virtx vm start desk")).stderr, /does not have the video card qxl/);
    const restore = "virtx backup restore desk --name copy";
    assert.match(await output(`${restore} --dry-run`), /qxl, so the VM gets vga/);
    assert.match(await output(`${restore} --start`), /qxl, so the VM gets vga/);
    assert.match(await desk.must("virtx vm get copy --state -o 'template={state}'"), /running/);
  });

  await t.step(
    "an import with UEFI moves to q35 if only that has the firmware, and keeps its variables",
    async () => {
      await desk.must(`mkdir -p /vms/ds/pve/images/300 && cd /vms/ds/pve/images/300
      cp /usr/share/OVMF/OVMF_VARS_4M.fd vm-300-disk-0.raw && qemu-img create -f qcow2 vm-300-disk-1.qcow2 16M`);
      await desk.host.exec(["tee", "/vms/ds/pve/images/300/300.conf"], { stdin: PROXMOX_VM });
      const line = "virtx vm import-ova /vms/ds/pve/images/300/300.conf --cpu-model maximum --host virt1";
      const warning = /UEFI firmware for the chipset pc, so the VM gets q35, and SATA for IDE/;
      assert.match(await output(`${line} --dry-run`), warning);
      const imported = await output(line);
      assert.match(imported, warning);
      assert.doesNotMatch(imported, /UEFI variables/);
      await desk.must("virtx vm start u300 && virtx vm kill u300 --yes");
    },
  );
});
