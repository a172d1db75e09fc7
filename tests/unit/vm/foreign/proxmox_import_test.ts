// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { importedDefinition } from "../../../../lib/cli/definition/imported.ts";
import { validateVmdef } from "../../../../lib/model/definition/validate.ts";
import { DiskBus, Firmware } from "../../../../lib/model/enums.ts";
import { permanentTpmState } from "../../../../lib/storage/formats/swtpm_volume.ts";
import { withForeignVariables } from "../../../../lib/storage/uefi/foreign_variables.ts";
import { keyDatabase, readFlash, readVariables } from "../../../../lib/storage/uefi/variable_store.ts";
import { readFirmwareState } from "../../../../lib/vm/foreign/proxmox_firmware_state.ts";
import { bootEntry, efidisk, SECURE_BOOT_OFF } from "../../../support/imports/efidisk.ts";
import { vma } from "../../../support/imports/samples.ts";
import { present } from "../../../support/present.ts";
import { run } from "../../../support/run.ts";
import { TempDir } from "../../../support/temp_dir.ts";
import { VmHost } from "../../../support/vm_host.ts";

const ENTRY = bootEntry("\\EFI\\debian\\shimx64.efi", { guid: crypto.randomUUID(), sectors: 2_048 });
const UEFI =
  "bios: ovmf\nmachine: q35\nefidisk0: nas:100/vm-100-disk-1.qcow2,efitype=4m,pre-enrolled-keys=1\n";
const NAS = { nas: "/vms/ds/nas" };

const sh = ({ shared }: VmHost, line: string) => run("sh", "-ec", `cd ${shared.at("/vms/ds")}; ${line}`);

/** Its storage "nas" has a template's disk with the data of d.raw. */
async function site(): Promise<VmHost> {
  const host = await VmHost.start();
  await sh(
    host,
    `mkdir -p nas/images/100 nas/images/900; seq 40000 >d.raw; truncate -s 1M d.raw
    qemu-img convert -O qcow2 d.raw nas/images/900/base-900-disk-0.qcow2`,
  );
  return host;
}

async function imported(host: VmHost, file: string, name: string) {
  const proposal = await host.vms.readOva(`/vms/ds/${file}`, { datastores: NAS });
  const { vmdef } = importedDefinition(proposal, { name }, false);
  const uuid = await host.vms.create({
    vmdef,
    host: "",
    ova: proposal.path,
    datastores: proposal.datastores,
  });
  await sh(
    host,
    `qemu-img compare d.raw ${name}/disk0.qcow2; ! qemu-img info ${name}/disk0.qcow2 | grep backing`,
  );
  return { uuid, vmdef, warnings: proposal.warnings.join("\n") };
}

Deno.test("a linked clone with a chain of snapshots arrives as one image", async () => {
  await using host = await site();
  const overlay = (file: string, base: string) =>
    sh(host, `cd nas/images/100; qemu-img create -q -u -f qcow2 -b ${base} -F qcow2 ${file} 1M`);
  await overlay("snap-a-vm-100-disk-0.qcow2", "../900/base-900-disk-0.qcow2");
  await overlay("vm-100-disk-0.qcow2", "/mnt/pve/nas/images/100/snap-a-vm-100-disk-0.qcow2");
  await sh(
    host,
    `for file in "-f raw d.raw" nas/images/100/snap-a-*; do qemu-io -c "write -q -P 7 64k 4k" $file; done
    echo "scsi0: nas:900/base-900-disk-0.qcow2/100/vm-100-disk-0.qcow2" >100.conf`,
  );
  assert.equal((await host.vms.readOva("/vms/ds/100.conf", { datastores: NAS })).live, undefined);
  await imported(host, "100.conf", "clone");

  await sh(host, "truncate -s 300K nas/images/900/base-900-disk-0.qcow2");
  await assert.rejects(imported(host, "100.conf", "cut"), /backing file .*base-900.* is truncated/);
  for (
    const [base, why] of Object.entries({
      "/vms/ds/clone/disk0.qcow2": /neither a template's disk nor a snapshot/,
      "../901/base-901-disk-0.qcow2": /does not exist/,
      "./snap-a-vm-100-disk-0.qcow2": /more than 64 backing files/,
    })
  ) {
    await overlay("snap-a-vm-100-disk-0.qcow2", base);
    await assert.rejects(imported(host, "100.conf", "bad"), why);
  }
});

Deno.test("Proxmox's disks are found on Btrfs, among ISOs, and in restored backups", async () => {
  await using host = await site();
  const backup = "scsi0: lvm:vm-100-disk-0\n#qmdump#map:scsi0:drive-scsi0:lvm:raw:";
  const layouts = [
    ["100.conf", "scsi0: nas:100/vm-100-disk-0.raw", "nas/images/100/vm-100-disk-0/disk.raw"],
    ["100.conf", "sata0: nas:iso/boot.img", "nas/template/iso/boot.img"],
    ["pbs/qemu-server.conf", backup, "pbs/drive-scsi0.img"],
    ["extracted/qemu-server.conf", backup, "extracted/disk-drive-scsi0.raw"],
  ] as const;
  for (const [at, [conf, text, disk]] of layouts.entries()) {
    await sh(host, `install -D d.raw ${disk}; echo '${text}' >${conf}`);
    await imported(host, conf.replace("/qemu-server.conf", ""), `vm${at}`);
  }
  await sh(host, "rm pbs/drive-scsi0.img");
  await assert.rejects(host.vms.readOva("/vms/ds/pbs"), /restore drive-scsi0.img too/);
});

Deno.test("a backup of Proxmox gets a new generation ID, and a VM that moves keeps its own", async () => {
  await using host = await site();
  const id = crypto.randomUUID();
  const conf = `scsi0: nas:900/base-900-disk-0.qcow2\nvmgenid: ${id}`;
  const disk = await Deno.readFile(host.shared.at("/vms/ds/d.raw"));
  await Deno.writeFile(host.shared.at("/vms/ds/a.vma"), Buffer.concat(vma(conf, { "drive-scsi0": disk })));
  await sh(
    host,
    `install -D d.raw pbs/drive-scsi0.img; echo '${conf}' | tee 100.conf >pbs/qemu-server.conf
    echo '#qmdump#map:scsi0:drive-scsi0:nas:raw:' >>pbs/qemu-server.conf`,
  );
  for (const [file, genid] of Object.entries({ "100.conf": id, "a.vma": "auto", pbs: "auto" })) {
    assert.equal((await host.vms.readOva(`/vms/ds/${file}`, { datastores: NAS })).vmdef.genid, genid, file);
  }
});

Deno.test("UEFI variables arrive with the Secure Boot state that they have", async () => {
  await using host = await site();
  const disk = await Deno.readFile(host.shared.at("/vms/ds/d.raw"));
  const volumes = [
    [true, await efidisk("OVMF_VARS_4M.ms.fd", ENTRY)],
    [false, await efidisk("OVMF_VARS_4M.ms.fd", [...ENTRY, SECURE_BOOT_OFF])],
    [false, await efidisk("OVMF_VARS.fd", ENTRY)],
  ] as const;
  const conf = `${UEFI}scsi0: nas:900/base-900-disk-0.qcow2`;
  await Deno.writeTextFile(host.shared.at("/vms/ds/100.conf"), conf);
  for (const [at, [isSecure, volume]] of volumes.entries()) {
    await Deno.writeFile(host.shared.at("/vms/ds/nas/images/900/base-900-disk-1.raw"), volume);
    await sh(
      host,
      "qemu-img create -q -f qcow2 -F raw -b ../900/base-900-disk-1.raw nas/images/100/vm-100-disk-1.qcow2",
    );
    const archive = vma(conf, { "drive-scsi0": disk, "drive-efidisk0": volume.subarray(0, 540_672) });
    await Deno.writeFile(host.shared.at("/vms/ds/a.vma"), Buffer.concat(archive));
    for (const file of ["100.conf", "a.vma"]) {
      const { uuid, vmdef, warnings } = await imported(host, file, `vm${at}-${file.length}`);
      // The test driver's machine has no firmware, so the state is installed as for a PC.
      await using source = await host.storage.appliances.open(`/vms/ds/${file}`);
      const state = await readFirmwareState(source, { datastores: NAS }, { def: vmdef, arch: "x86_64" });
      await present(state).install(host.storage, uuid, await host.host.hypervisor.definition(uuid));
      const flash = await Deno.readFile(host.shared.at(`/vms/ds/nvram/${uuid}.fd`));
      const variables = present(readVariables(flash));
      assert.equal(flash.length, 540_672);
      assert.deepEqual(variables.find(({ name }) => name === "Boot0009")?.data, present(ENTRY[0]).data);
      assert.deepEqual(
        [vmdef.secure_boot ?? false, keyDatabase(variables, "PK").length > 0],
        [isSecure, isSecure],
      );
      assert.doesNotMatch(warnings, /UEFI/);
    }
  }
  await sh(host, "truncate -s 8K nas/images/900/base-900-disk-1.raw; rm nas/images/100/vm-100-disk-1.qcow2");
  assert.match(
    (await imported(host, "100.conf", "lost")).warnings,
    /efidisk0 cannot be read[^]*not imported: UEFI/,
  );
});

Deno.test("foreign UEFI variables fit a template in qcow2, and leave it its keys if they have none", async () => {
  await using dir = await TempDir.create();
  await run("qemu-img", "convert", "-O", "qcow2", "/usr/share/OVMF/OVMF_VARS_4M.ms.fd", dir.at("t.qcow2"));
  const foreign = present(readFlash(await efidisk("OVMF_VARS.fd", ENTRY)));
  await Deno.writeFile(
    dir.at("t.qcow2"),
    present(withForeignVariables(await Deno.readFile(dir.at("t.qcow2")), foreign, true)),
  );
  await run("qemu-img", "convert", "-O", "raw", dir.at("t.qcow2"), dir.at("t.raw"));
  const names = present(readVariables(await Deno.readFile(dir.at("t.raw")))).map(({ name }) => name);
  assert.ok(["PK", "db", "Boot0009"].every((name) => names.includes(name)), names.join());
});

Deno.test("the TPM state in swtpm's single file is one that swtpm reads from a directory", async () => {
  await using dir = await TempDir.create();
  await run("truncate", "-s", "4M", dir.at("volume"));
  assert.equal(permanentTpmState(Buffer.from(await Deno.readFile(dir.at("volume"))))?.length, 0);
  await run("swtpm_setup", "--tpm2", "--tpmstate", `file://${dir.at("volume")}`, "--pcr-banks", "sha384");
  const volume = Buffer.from(await Deno.readFile(dir.at("volume")));
  await Deno.writeFile(dir.at("tpm2-00.permall"), present(permanentTpmState(volume)));
  await run("swtpm_setup", "--tpm2", "--tpmstate", dir.path, "--reconfigure", "--pcr-banks", "sha256");
  assert.equal(permanentTpmState(volume.subarray(0, 500)), undefined);
});

Deno.test("an upload's TPM state is only taken from an admin who trusts it", async () => {
  await using host = await site();
  const upload = ".virtxd/uploads/someone.a";
  await sh(
    host,
    `mkdir -p ${upload}; cp d.raw ${upload}/drive-scsi0.img; cd ${upload}; truncate -s 4M drive-tpmstate0-backup.img
    printf 'scsi0: a:vm-1-disk-0\\ntpmstate0: a:vm-1-disk-1,version=v2.0' >qemu-server.conf`,
  );
  for (const choice of [{}, { trust: true }, { isAdmin: true }, { trust: true, isAdmin: true }]) {
    const { restore_domain = false, warnings } = await host.vms.readOva(`/vms/ds/${upload}`, choice);
    assert.equal(restore_domain, Object.keys(choice).length === 2);
    assert.equal(/not imported: TPM state/.test(warnings.join()), !restore_domain);
  }
});

Deno.test("an IDE disk stays on IDE, can move to SATA and back, and needs i440fx", async () => {
  await using host = await site();
  await sh(host, "echo 'ide0: nas:900/base-900-disk-0.qcow2' >100.conf");
  const proposal = await host.vms.readOva("/vms/ds/100.conf", { datastores: NAS });
  const onQ35 = importedDefinition(proposal, { firmware: "uefi" }, true);
  assert.equal(onQ35.vmdef.osdisk.bus, DiskBus.sata);
  assert.match(onQ35.warnings.join(), /q35 has no IDE/);
  const { uuid } = await imported(host, "100.conf", "old");
  for (const bus of [DiskBus.ide, DiskBus.sata, DiskBus.ide]) {
    const { def } = await host.vms.get(uuid);
    await host.vms.update(uuid, { vmdef: { ...def, osdisk: { ...def.osdisk, bus } }, deletestorage: false });
    assert.equal((await host.vms.get(uuid)).def.osdisk.bus, bus);
    assert.match(
      await host.host.hypervisor.definition(uuid),
      bus === DiskBus.ide ? /'hda' bus='ide'/ : /bus='sata'/,
    );
  }
  const { def } = await host.vms.get(uuid);
  const [violation] = validateVmdef({ ...def, firmware: Firmware.uefi }, def);
  assert.match(String(violation?.message), /must not be ide on q35/);
  assert.deepEqual(validateVmdef({ ...def, firmware: Firmware.uefi, machine: "pc" }, def), []);
});

Deno.test("a scoped token's import leaves out the CPU settings that it may not choose", async () => {
  await using host = await site();
  await sh(host, `printf 'cpuunits: 500\\nscsi0: nas:900/base-900-disk-0.qcow2' >100.conf`);
  const propose = (isScoped: boolean) => host.vms.readOva("/vms/ds/100.conf", { datastores: NAS, isScoped });
  const [free, scoped] = [await propose(false), await propose(true)];
  assert.deepEqual([free.vmdef.cpu_shares, scoped.vmdef.cpu_shares], [500, undefined]);
  assert.match(scoped.warnings.join(), /cpu_shares, which a scoped token cannot choose/);
});
