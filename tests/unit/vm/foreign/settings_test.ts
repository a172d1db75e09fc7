// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { normaliseVmdef } from "../../../../lib/model/definition/normalise.ts";
import { DiskBus } from "../../../../lib/model/enums.ts";
import { withHostSettings } from "../../../../lib/vm/foreign/host_settings.ts";
import { bootControllerWarnings, lossesOf } from "../../../../lib/vm/foreign/losses.ts";
import { readOvf } from "../../../../lib/vm/foreign/ovf.ts";
import { readProxmox } from "../../../../lib/vm/foreign/proxmox.ts";
import { readVmx } from "../../../../lib/vm/foreign/vmx.ts";
import { item, ovf } from "../../../support/imports/samples.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const proxmox = (...lines: string[]) => readProxmox(["virtio0: local:vm-1-disk-0", ...lines].join("\n"));
const drive = (name: string, file: string) => `${name}.present=TRUE ${name}.fileName=${file}`;
const cd = (name: string) => `${drive(name, "a.iso")} ${name}.deviceType=cdrom-image`;
const vmx = (pairs: string) => readVmx(`memSize=64 numvcpus=4 ${pairs}`.replaceAll(" ", "\n"));
const config = (key: string, value: string) => `<vmw:Config vmw:key="${key}" vmw:value="${value}"/>`;
/** Changes an item of the sample, which has two vCPUs. */
const withItem = (type: number, id: number, fields: Record<string, unknown>, more = "") =>
  readOvf(ovf(item(type, id, fields, 'ovf:configuration="m"') + more));
const IN_MHZ = { AllocationUnits: "hertz * 10^6" };

Deno.test("each source's settings become their equivalents, and are no losses", () => {
  const table = [
    [proxmox("cpulimit: 0.5", "cpuunits: 200", "affinity: 0-1"), {
      cpu_quota: 50,
      cpu_shares: 200,
      cpu_pin: "0-1",
    }],
    [proxmox("cpuunits: 262144", "vga: none"), { cpu_shares: 10_000, video: "none" }],
    [proxmox("vga: qxl"), { video: "qxl" }],
    [proxmox("ostype: win10"), { machine: "pc-i440fx-5.1" }],
    [proxmox("ostype: win10", "machine: q35", "meta: creation-qemu=9.0.2"), { machine: "pc-q35-5.1" }],
    [proxmox("ostype: win11", "machine: q35", "meta: creation-qemu=10.0.2"), { machine: "pc-q35-10.0" }],
    [proxmox("ostype: win11", "machine: pc-q35-8.1"), { machine: "pc-q35-8.1" }],
    [proxmox("hugepages: 1024"), { memory: { total: 512, hp: true }, hugepage_size: 1_024 }],
    [proxmox("virtio0: local:vm-1-disk-0,werror=report,rerror=report"), { on_io_error: "report" }],
    [proxmox("cpu: Haswell,flags=+pcid;-hle"), {
      cpudef: { sockets: 1, cores: 1, model: "Haswell" },
      cpu_features: ["+pcid", "-hle"],
    }],
    [vmx("sched.cpu.affinity=2,3,4 sched.cpu.shares=high"), { cpu_pin: "2-4", cpu_shares: 200 }],
    [vmx("sched.cpu.shares=2000 sched.cpu.units=pct sched.cpu.max=150"), { cpu_shares: 50, cpu_quota: 150 }],
    [vmx("sched.cpu.shares=normal sched.cpu.affinity=all"), { cpu_shares: undefined, cpu_pin: undefined }],
    [vmx("cpuid.coresPerSocket=4 cpuid.numSMT=2"), { cpudef: { sockets: 1, cores: 2, threads: 2 } }],
    [vmx("serialNumber=A17 vwdt.present=TRUE"), { smbios: { serial: "A17" }, watchdog: "reset" }],
    [vmx(`${cd("sata0:0")} bios.bootOrder=cdrom,hdd`), { boot_order: ["cdrom0", "disk0"] }],
    [withItem(3, 1, { ...IN_MHZ, Weight: 1_000 }), { cpu_shares: 50 }],
    [withItem(3, 1, { ...IN_MHZ, Weight: 2_000 }), { cpu_shares: undefined }],
    [readOvf(ovf(config("sched.cpu.affinity", "1") + config("cpuAllocation.shares.level", "high"))), {
      cpu_pin: "1",
      cpu_shares: 200,
    }],
    [readOvf(ovf(item(1, 9, { ResourceSubType: "vmware.watchdogtimer" }))), { watchdog: "reset" }],
  ] as const;
  for (const [vm, wanted] of table) {
    assert.deepEqual(
      { ...vm.def, ...wanted },
      { ...Object.fromEntries(Object.keys(wanted).map((key) => [key, undefined])), ...vm.def },
    );
    assert.deepEqual(lossesOf(vm), [], JSON.stringify(wanted));
  }
  assert.equal(vmx("sched.cpu.max=900").facts?.cpuLimitMHz, 900);
  assert.equal(withItem(3, 1, { ...IN_MHZ, Limit: 900 }).facts?.cpuLimitMHz, 900);
  assert.equal(withItem(10, 6, { PortVID: 20 }).nics[0]?.vlan, 20);
  const [capped] =
    vmx(`${drive("scsi0:0", "a.vmdk")} sched.scsi0:0.bandwidthCap=10MBps scsi0:0.writeThrough=TRUE`).disks;
  assert.deepEqual([capped?.bandwidth, capped?.cache], [10, "writethrough"]);
});

Deno.test("a read-only disk stays so, unless it moves to a controller that cannot do that", () => {
  assert.equal(proxmox("virtio1: local:vm-1-disk-1,ro=1").disks[1]?.readonly, true);
  const moved = proxmox("scsihw: megasas", "scsi1: local:vm-1-disk-1,ro=1");
  assert.ok(moved.disks.every(({ readonly }) => !readonly));
  assert.ok(lossesOf(moved).includes("scsi1 ro=1"));
});

Deno.test("a disk stays on IDE or virtio-scsi, unless UEFI takes it to q35", () => {
  const { ide, sata, virtioScsi } = DiskBus;
  const onIde = `${drive("ide0:0", "a.vmdk")} ${cd("ide1:0")}`;
  const table = [
    [vmx(onIde), [ide, ide], undefined],
    [vmx(`${onIde} firmware=efi`), [sata, sata], "IDE"],
    [vmx(`${drive("sata0:0", "a.vmdk")} ${cd("ide1:0")}`), [sata, sata], undefined],
    [readOvf(ovf().replace("ResourceType>6<", "ResourceType>5<")), [ide, ide], undefined],
    [
      readOvf(ovf(config("firmware", "efi")).replace("ResourceType>6<", "ResourceType>5<")),
      [sata, sata],
      "IDE",
    ],
    [withItem(6, 3, { ResourceSubType: "VirtioSCSI" }), [virtioScsi, virtioScsi], undefined],
  ] as const;
  for (const [{ disks, facts }, buses, former] of table) {
    assert.deepEqual([disks.map(({ bus = sata }) => bus), facts?.formerBootController], [buses, former]);
  }
});

Deno.test("a BSD guest is not told to run dracut", () => {
  const { facts } = vmx(`${drive("scsi0:0", "a.vmdk")} guestOS=freebsd12-64`);
  const [advice = ""] = bootControllerWarnings(facts, {
    osdisk: { ...SMALL_VMDEF.osdisk, bus: DiskBus.sata },
  });
  assert.match(advice, /to SATA.*mounts its disks by label$/);
});

Deno.test("withHostSettings keeps what the host has, and names the rest", async () => {
  const { def } = proxmox("cores: 2", "affinity: 8-9", "hugepages: 2", "cpu: Haswell,flags=+pcid;-hle");
  const found = normaliseVmdef({ ...SMALL_VMDEF, ...def });
  const rich = {
    equipment: { lacks: () => Promise.resolve([]) },
    cpuModels: new Set(["Haswell"]),
    mhz: 2_000,
    hugepagesMiB: 512,
  };
  assert.deepEqual(await withHostSettings(found, { cpuLimitMHz: 3_000 }, rich), {
    def: { ...found, cpu_quota: 150 },
    dropped: [],
  });

  const lacks = (needs: readonly string[]) => Promise.resolve(needs.map((need) => ({ need, message: "" })));
  const poor = await withHostSettings(
    found,
    { cpuLimitMHz: 3_000 },
    { ...rich, equipment: { lacks }, mhz: 0, hugepagesMiB: 0 },
  );
  const { cpu_pin, memory, cpudef, cpu_features, cpu_quota } = poor.def;
  assert.deepEqual(
    [cpu_pin, memory.hp, cpudef.model, cpu_features, cpu_quota],
    [undefined, false, "host-model", ["-hle"], undefined],
  );
  assert.match(poor.dropped.join(), /CPUs 8-9.*hugepages.*Haswell.*3000 MHz/);
});
