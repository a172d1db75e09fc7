// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { until } from "../../../../scripts/lab/until.ts";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";
import { uuidOf } from "../../../long/support/live_imports.ts";
import { useUnprivilegedQemu } from "../../../long/support/unprivileged_qemu.ts";
import { ProxmoxNodes, SITE } from "../../../long/features/imports/proxmox_nodes.ts";
import { outputOf, PLAN, RUN } from "../../../long/features/imports/proxmox_plan.ts";
import { installUefiDebian } from "./uefi_debian.ts";

const BOOT_MS = 15 * 60_000;

Deno.test("Debian with Secure Boot and an fstab by ID moves from LVM-thin, and has its old address", async () => {
  await using lab = await TestLab.up({ hosts: 1 });
  const host = lab.host(1);
  await useUnprivilegedQemu(host);
  await using cluster = await LabCluster.start(lab);
  const desk = await CliHost.set(cluster);
  await using nodes = await ProxmoxNodes.start(desk);
  const address = host.address.replace(/\d+$/, "118");
  await installUefiDebian(await host.path(SITE), address);
  await desk.must(
    `cd ${SITE}; truncate -s 4M tpm.raw; swtpm_setup --tpm2 --tpmstate file://${SITE}/tpm.raw --pcr-banks sha384`,
  );
  for (const [at, name] of ["efidisk", "system", "data", "tpm"].entries()) {
    await nodes.addVolume("pve1", `vm-100-disk-${at}`, `${SITE}/${name}.raw`);
  }
  // This is what Proxmox's wizard writes when only the firmware is changed, and a TPM is added.
  await nodes.define("pve1", 100, [
    ...["bios: ovmf", "boot: order=scsi0;ide2;net0", "cores: 1", "cpu: x86-64-v2-AES"],
    "efidisk0: local-lvm:vm-100-disk-0,efitype=4m,pre-enrolled-keys=1,size=4M",
    ...["ide2: none,media=cdrom", "memory: 512", "meta: creation-qemu=9.0.2,ctime=1735000000", "name: mail"],
    ...["net0: virtio=BC:24:11:00:00:18,bridge=vmbr0,firewall=1", "numa: 0", "ostype: l26"],
    "scsi0: local-lvm:vm-100-disk-1,iothread=1,size=1060M",
    "scsi1: local-lvm:vm-100-disk-2,backup=0,iothread=1,size=8M",
    ...["scsihw: virtio-scsi-single", "smbios1: uuid=5b0c7a52-61f1-4c7e-9d55-0e6f3a1b2c3d", "sockets: 1"],
    "tpmstate0: local-lvm:vm-100-disk-3,size=4M,version=v2.0",
    "vmgenid: 0f0c7a52-61f1-4c7e-9d55-0e6f3a1b2c3d",
  ]);
  await nodes.setRunning("pve1", 100, true);

  await nodes.logIn();
  await desk.must(PLAN);
  const check = await outputOf(desk, `${RUN} --dry-run`, false);
  assert.match(check, /cannot be shut down from here/);
  assert.doesNotMatch(check, /not imported: (?!machine type pc)|rename its NICs|cannot be read/);
  await nodes.setRunning("pve1", 100, false);
  assert.doesNotMatch(await outputOf(desk, RUN, true), /not imported: (UEFI|TPM)/);

  const uuid = await uuidOf(desk, "mail");
  assert.equal(uuid, "5b0c7a52-61f1-4c7e-9d55-0e6f3a1b2c3d");
  const log = async (): Promise<string> =>
    (await desk.sh(`cat /var/log/libvirt/qemu/${uuid}-console.virtx`)).stdout;
  const report = await until(
    "the guest's report",
    async () => /REPORT (.*) END/.exec(await log())?.[1],
    BOOT_MS,
    3_000,
  )
    .catch(async (cause) => Promise.reject(new Error((await log()).slice(-3_000), { cause })));
  // The kernel is only locked down under Secure Boot, and a new TPM would have the bank sha256.
  assert.match(report, /^data-disk ens18 lo none \[integrity\] confidentiality +pcr-sha384$/);
  // Only the guest can refuse a connection to its address.
  const knock = `LC_ALL=C timeout 5 bash -c ': < /dev/tcp/${address}/9'`;
  await until(
    "its answer",
    async () => /refused/.test((await desk.sh(knock)).stderr) || undefined,
    180_000,
    2_000,
  );
  assert.match(await desk.must(`ps -o user:20= -p $(cat /run/libvirt/qemu/${uuid}.pid)`), /libvirt-qemu/);
  await desk.must("virtx vm kill mail --yes");
});
