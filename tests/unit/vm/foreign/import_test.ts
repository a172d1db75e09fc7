// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { importedDefinition } from "../../../../lib/cli/definition/imported.ts";
import { DiskBus, DiskDevice, Firmware, NetModel, NetType } from "../../../../lib/model/enums.ts";
import { DEFAULT_HA_POLICY } from "../../../../lib/model/cluster/ha_record.ts";
import { nicWarning } from "../../../../lib/model/storage/ova.ts";
import { createRenumbering } from "../../../../lib/vm/changes/renumbering.ts";
import {
  APPLIANCE,
  emptyIso,
  item,
  ovf,
  PROXMOX,
  PROXMOX_UUID,
  vma,
  VMX,
} from "../../../support/imports/samples.ts";
import { run } from "../../../support/run.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { disk, SMALL_VMDEF } from "../../../support/vmdef_examples.ts";
import { withProperties } from "../../../../lib/cli/definition/ovf_properties.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { TempDir } from "../../../support/temp_dir.ts";

const sh = ({ shared }: VmHost, line: string) => run("sh", "-ec", `cd ${shared.at("/vms/ds")}; ${line}`);

/** The folder "in" has a VM whose disk has the data of d.raw. */
async function withFolder(descriptor = ovf()): Promise<VmHost> {
  const host = await VmHost.start();
  await sh(
    host,
    `mkdir in; seq 40000 > d.raw; truncate -s 1M d.raw
    qemu-img convert -O vmdk -o subformat=streamOptimized d.raw in/os.vmdk`,
  );
  await Deno.writeTextFile(host.shared.at("/vms/ds/in/a.ovf"), descriptor);
  return host;
}

async function imported(host: VmHost, file: string, name: string): Promise<string> {
  const proposal = await host.vms.readOva(`/vms/ds/${file}`), { path: ova, uuid } = proposal;
  const { vmdef } = importedDefinition(proposal, { name, cpus: "1" }, true);
  const vm = await host.vms.create({ vmdef, host: "", ova, uuid }, uuid);
  await sh(host, `qemu-img compare d.raw ${name}/disk0.qcow2`);
  return vm;
}

Deno.test("an OVF imports in each usual packing", async () => {
  await using host = await withFolder();
  const long = "d".repeat(120);
  for (
    const [at, [file, line]] of Object.entries({
      "w": "sha256sum * > a.mf",
      "X.OVA": "echo x > ._a.ovf; openssl sha256 * > a.mf; tar cHf pax $f .",
      "nested.ova": `tar cf $f --transform 's,^,${long}/,' *`,
      "a.ova.gz": "iconv -t utf16 ../in/a.ovf > a.ovf; tar czf $f os.vmdk a.ovf",
      "chunks.ova": "gzip < os.vmdk | split -b 30000 -da 9 - os.vmdk.; rm os.vmdk; tar cf $f *",
      "href.ova": "mkdir d; mv os.vmdk 'd/o s.vmdk'; sed -i 's,os.vmdk,./d/o%20s.vmdk,' a.ovf; tar cf $f *",
    }).entries()
  ) {
    await sh(host, `rm -rf w; cp -r in w; cd w; f=../${file}; ${line}`);
    const { def } = await host.vms.get(await imported(host, file, `vm${at}`));
    assert.deepEqual([def.osdisk.size, def.disks[0]?.size], [2, 3], file);
  }
  assert.equal(await sh(host, "find .virtxd/work -type f; echo '<html>404' > page.ova"), "");
  await assert.rejects(imported(host, "page.ova", "page"), /error page/);
});

Deno.test("a CD is copied, and a descriptor reaches no file of another VM", async () => {
  await using host = await withFolder(ovf(item(15, 9, { HostResource: "ovf:/file/cd" })));
  await sh(host, "head -c 4096 d.raw > in/tools.iso; cp d.raw in/other.raw; ln -s ../d.raw in/link.iso");
  const { def } = await host.vms.get(await imported(host, "in", "mail"));
  assert.equal(def.disks[1]?.path, "/vms/ds/mail/cd0.iso");
  await sh(host, "cmp in/tools.iso mail/cd0.iso");
  for (
    const href of [
      "../d.raw",
      "..%2Fmail%2Fcd0.iso",
      host.shared.at("/vms/ds/d.raw"),
      "other.raw",
      "link.iso",
    ]
  ) {
    await sh(host, `sed 's,tools.iso,${href},' in/a.ovf > in/b.ovf`);
    await assert.rejects(imported(host, "in/b.ovf", "thief"), /is outside|another VM|folder lacks/, href);
  }
  await assert.rejects(imported(host, "in", "two"), /name one of a.ovf, b.ovf/);
  await Deno.writeFile(host.shared.at("/vms/ds/in/tools.iso"), emptyIso().subarray(0, -2_048));
  await assert.rejects(imported(host, "in/a.ovf", "two"), /tools.iso.* truncated/);
});

Deno.test("the host does not renumber an imported CD whose path is taken", async () => {
  await using host = await withFolder(ovf(item(15, 9, { HostResource: "ovf:/file/cd" })));
  await sh(host, "head -c 4096 d.raw > in/tools.iso; mkdir mail; echo kept > mail/cd0.iso");
  const proposal = await host.vms.readOva("/vms/ds/in");
  const { vmdef } = importedDefinition(proposal, { name: "mail", cpus: "1" }, true);
  const options = { vmdef, host: "", ova: proposal.path, renumber: ["/vms/ds/mail/cd0.iso"] };
  await assert.rejects(createRenumbering(host.vms, options), /cd0\.iso.* exists/);
  await sh(host, "grep -qx kept mail/cd0.iso; test ! -e mail/cd1.iso");
});

Deno.test("a folder of an ESXi datastore imports, unless its disk is short or has a snapshot", async () => {
  await using host = await withFolder();
  await Deno.writeTextFile(host.shared.at("/vms/ds/in/a.vmx"), VMX);
  await sh(
    host,
    `cd in; rm a.ovf; cp ../d.raw os-flat.vmdk
    printf '# Disk DescriptorFile\ncreateType="vmfs"\nRW 2048 VMFS "os-flat.vmdk"\n' > os.vmdk`,
  );
  await imported(host, "in", "mail");
  await sh(
    host,
    "sed 's/UTF-8/Shift_JIS/; s/mail/日本 1/' in/a.vmx | iconv -f utf8 -t sjis > j; mv j in/a.vmx",
  );
  assert.equal((await host.vms.readOva("/vms/ds/in")).vmdef.name, "日本-1");
  await sh(host, "truncate -s -512 in/os-flat.vmdk");
  await assert.rejects(imported(host, "in", "two"), /os-flat.vmdk.* truncated/);
  await sh(host, `echo 'parentFileNameHint="base.vmdk"' >> in/os.vmdk`);
  await assert.rejects(imported(host, "in", "two"), /snapshot/);
});

Deno.test("two disks of a VMX cannot have the same data", async () => {
  await using host = await withFolder();
  await sh(host, "cd in; rm a.ovf; cp ../d.raw os-flat.vmdk");
  const write = (name: string, text: string) =>
    Deno.writeTextFile(host.shared.at(`/vms/ds/in/${name}`), text);
  const descriptor = (sector: number): string =>
    `# Disk DescriptorFile\nRW 1024 FLAT "os-flat.vmdk" ${sector}\n`;
  const read = async (second: string, sector: number) => {
    await write("a.vmx", `${VMX}\nscsi0:5.present = "TRUE"\nscsi0:5.fileName = "${second}"\n`);
    await write("os.vmdk", descriptor(0));
    await write("data.vmdk", descriptor(sector));
    return await host.vms.readOva("/vms/ds/in");
  };
  for (const [second, sector] of [["data.vmdk", 0], ["data.vmdk", 1_023], ["os.vmdk", 1_024]] as const) {
    await assert.rejects(read(second, sector), /both have their data in "os-flat.vmdk"/);
  }
  assert.equal((await read("data.vmdk", 1_024)).vmdef.disks.length, 1);
});

Deno.test("a Proxmox backup imports once with its UUID, and a cut one leaves nothing", async () => {
  await using host = await withFolder();
  const at = (name: string) => host.shared.at(`/vms/ds/${name}`);
  await sh(host, "qemu-img create -f qcow2 nested 1G; truncate -s 256K nested"); // what a guest may write
  const parts = vma(PROXMOX, {
    "drive-scsi0": await Deno.readFile(at("nested")),
    "drive-virtio1": await Deno.readFile(at("d.raw")),
  });
  await Deno.writeFile(at("a.vma"), Buffer.concat(parts));
  await Deno.writeFile(at("cut.vma"), Buffer.concat(parts.slice(0, -1)));
  await assert.rejects(imported(host, "cut.vma", "mail"), /truncated/);
  assert.equal(await sh(host, "zstd -q a.vma; test ! -e mail; find .virtxd/work -type f"), "");
  assert.equal(await imported(host, "a.vma.zst", "mail"), PROXMOX_UUID);
  await sh(host, "qemu-img compare -f raw nested mail/disk1.qcow2");
  await assert.rejects(imported(host, "a.vma", "two"), /has the UUID.*--new-ids/);
  await host.vms.delete(PROXMOX_UUID, { deletestorage: true });
  await assert.rejects(imported(host, "a.vma", "two"), /deleted VM.*--new-ids/);
});

Deno.test("a VMX keeps its UUID while that is free, and a VM for ARM is refused", async () => {
  await using host = await withFolder();
  const write = (more: string) => Deno.writeTextFile(host.shared.at("/vms/ds/in/a.vmx"), VMX + more);
  await write(`uuid.bios = "${PROXMOX_UUID}"`);
  assert.equal(await imported(host, "in/a.vmx", "mail"), PROXMOX_UUID);
  const { uuid, warnings } = await host.vms.readOva("/vms/ds/in/a.vmx");
  assert.deepEqual(
    [uuid, warnings[1]],
    [undefined, "not imported: UUID, which another VM has in this cluster"],
  );
  const parts = vma("arch: aarch64\nscsi0: a", { "drive-scsi0": new Uint8Array(4_096) });
  await Deno.writeFile(host.shared.at("/vms/ds/arm.vma"), Buffer.concat(parts));
  await assert.rejects(host.vms.readOva("/vms/ds/arm.vma"), /it is a VM for aarch64, and this host is/);
});

Deno.test("--net connects NICs by position or by their former network", () => {
  const nics = ["LAN", "DMZ", "LAN"].map((network, at) => (
    { network, model: NetModel.e1000e, mac: `00:50:56:00:00:0${at}`, vlan: 7 }
  ));
  const connect = (keepsIds: boolean, ...net: string[]) => {
    const proposal = { vmdef: { ...SMALL_VMDEF, nets: [] }, nics, warnings: nics.map(nicWarning) };
    const { vmdef, warnings } = importedDefinition(proposal, { net }, keepsIds);
    return [
      ...vmdef.nets.map(({ name, model, mac, vlan }) => `${name} ${model} ${mac.slice(-2)} ${vlan}`),
      ...warnings,
    ];
  };
  assert.deepEqual(connect(true, "bridge=b,model=virtio", "from=LAN,bridge=a"), [
    "a 1 00 7",
    "b 0 01 7",
    "a 1 02 7",
  ]);
  assert.match(connect(false, "bridge=a").join(), /^a 1 {2}7,.*:01 on "DMZ" is left out.*:00 gets a new MAC/);
  assert.throws(() => connect(true, "from=WAN,bridge=a"), /Cannot connect/);
});

Deno.test("a truncated qcow2 file is not attached, and a short raw one causes a warning", async () => {
  await using host = await withFolder();
  const verdict = async (name: string) => {
    const vmdef = { ...SMALL_VMDEF, osdisk: disk(`/vms/ds/${name}`) };
    const { obstacles, warnings } = await host.vms.checkCreate({ vmdef, host: "" });
    return [obstacles, warnings].map((all) => all.some(({ message }) => message.includes("truncated")));
  };
  for (const option of ["compat=0.10", "extended_l2=on", "refcount_bits=1", "cluster_size=512"]) {
    await sh(
      host,
      `qemu-img convert -O qcow2 -o ${option} d.raw a.qcow2; head -c -70000 a.qcow2 > cut.qcow2`,
    );
    assert.deepEqual(
      [await verdict("a.qcow2"), await verdict("cut.qcow2")],
      [[false, false], [true, false]],
      option,
    );
  }
  const mbr = Buffer.alloc(1 << 20).fill(0x83, 450, 451).fill(1, 460, 461);
  mbr.writeUInt16BE(0x55aa, 510);
  await Deno.writeFile(host.shared.at("/vms/ds/cut.raw"), mbr);
  assert.deepEqual(await verdict("cut.raw"), [false, true]);
});

Deno.test("OVF properties are checked, and reach the guest on a CD", async () => {
  await using host = await withFolder(APPLIANCE);
  const proposal = await host.vms.readOva("/vms/ds/in");
  const set = (...flags: string[]) => withProperties(proposal.vmdef, proposal, flags);
  assert.match(set().warnings.join(), /needs --property for password$/);
  for (const flag of ["ssh", "ssh=maybe", "other=1", "domain=a", "password=abc", "net.mode.1=b"]) {
    assert.throws(() => set(flag), /Cannot set/, flag);
  }
  const { vmdef, environment, listing, warnings } = set("password=<ü=&>", "ssh=true");
  assert.deepEqual([warnings, listing.at(-1)], [[], "--property password=***"]);
  await host.vms.create({ vmdef, environment, host: "", ova: proposal.path });
  const cd = await Deno.readTextFile(host.shared.at("/vms/ds/Mail-server/ovf-env0.iso"));
  assert.deepEqual(
    Array.from(cd.matchAll(/oe:key=.(.*). oe:value=.(.*).\/>/g), ([, key, value]) => `${key} ${value}`),
    [
      "domain example.org",
      "net.search.1 example.org",
      "net.mode.1 b c",
      "ssh True",
      "password &lt;ü=&amp;&gt;",
    ],
  );
});

Deno.test("a trusted export is the same VM in another cluster", async () => {
  await using carried = await TempDir.create();
  await using first = new AsyncDisposableStack(); // a process has one libvirt at a time
  const from = first.use(await withFolder());
  const drive = { device: DiskDevice.cdrom, bus: DiskBus.sata }, ova = "/vms/ds/a.ova";
  await sh(from, "mkdir web; head -c 4096 d.raw > web/cd1.iso");
  const vm = await from.vms.create({
    host: "",
    vmdef: {
      ...SMALL_VMDEF,
      name: "web",
      firmware: Firmware.uefi,
      osdisk: diskAt("/vms/ds/web/disk0.raw", { size: 1, serial: "s1" }),
      disks: [disk("", drive), disk("/vms/ds/web/cd1.iso", drive)],
      nets: [{ name: "br0", nettype: NetType.bridge, model: NetModel.virtio, mac: "" }],
      custom: [{ name: "team", value: "red" }],
      cpu_shares: 50,
      cloud_init: { user: "me", address: "192.0.2.5/24", dns: ["192.0.2.1"] },
    },
  });
  await sh(from, `cat d.raw > web/disk0.raw; printf '%40s_FVH%980s' a b > nvram/${vm}.fd`);
  await from.vms.exportOva(vm, { path: ova });
  const { def } = await from.vms.get(vm);
  await sh(from, `cp -r * ${carried.path}`);
  await first.disposeAsync();
  await using to = await VmHost.start();
  await Deno.copyFile(carried.at("a.ova"), to.shared.at(ova));
  const proposal = await to.vms.readOva(ova, { trust: true, isAdmin: true }),
    { uuid, restore_domain } = proposal;
  const { vmdef, warnings } = importedDefinition(proposal, {}, true);
  assert.deepEqual([warnings, uuid], [[], vm]);
  await to.vms.create({ vmdef, host: "", ova, uuid, restore_domain }, uuid);
  assert.deepEqual((await to.vms.get(vm)).def, def);
  await sh(to, `for d in web nvram; do diff -r $d ${carried.path}/$d; done`);

  const copy = { vmdef: importedDefinition(proposal, { name: "two" }, false).vmdef, host: "", ova };
  await sh(
    to,
    "mkdir x; cd x; tar xf ../a.ova; qemu-img create -f qcow2 -F raw -b cd1.iso virtxd.nvram; tar cf ../a.ova *",
  );
  await assert.rejects(to.vms.create(copy), /virtxd.nvram.*backing file/);
  assert.ok(!await to.storage.variables.exist(await to.vms.create({ ...copy, reset_nvram: true })));
});

Deno.test("an export carries virsh's devices and the TPM state, and names what it lacks", async () => {
  await using local = await TempDir.create();
  await using host = await VmHost.start(undefined, undefined, undefined, undefined, {
    storage: { tpmRoot: local.path },
  });
  const { vms, storage, host: { hypervisor, monitor } } = host;
  const osdisk = diskAt("/vms/ds/a.qcow2", { size: 1 }), key = new TextEncoder().encode("key");
  const vm = await vms.create({ vmdef: { ...SMALL_VMDEF, name: "a--b", tpm: true, osdisk }, host: "" });
  const plain = await hypervisor.definition(vm);
  const devices = "<sound model='ich6'/><filesystem><source dir='/srv'/><target dir='a'/></filesystem>";
  await hypervisor.define(plain.replace("</devices>", `${devices}$&`), plain);
  await monitor.refresh(vm);
  await storage.tpm.install({ vm, version: "2.0" }, key);
  const ha = { ...DEFAULT_HA_POLICY, priority: 7, class: "home", acceptsNoWatchdog: false } as const;
  for (
    const [name, tpm_state, isAdmin] of [["a", true, true], ["b", true, false], ["c", false, true]] as const
  ) {
    const ova = `/vms/ds/${name}.ova`;
    await vms.exportOva(vm, { path: ova, tpm_state, ha });
    const proposal = await vms.readOva(ova, { trust: true, isAdmin }), { restore_domain } = proposal;
    assert.equal(proposal.vmdef.name, "a--b");
    const { vmdef, warnings } = importedDefinition(proposal, { name }, false);
    assert.match(warnings.join(), /ha enable VM --class home --priority 7/);
    assert.equal(warnings.join().includes("TPM state"), name !== "a");
    const request = { vmdef, host: "", ova, restore_domain };
    assert.equal(
      JSON.stringify(await vms.checkCreate(request)).includes("not restored: <filesystem>"),
      isAdmin,
    );
    const copy = await vms.create(request), xml = await hypervisor.definition(copy);
    assert.deepEqual(["<sound", "<filesystem", osdisk.path].map((text) => xml.includes(text)), [
      isAdmin,
      false,
      false,
    ]);
    assert.deepEqual(await storage.tpm.read({ vm: copy, version: "2.0" }), name === "a" ? key : undefined);
  }
});
