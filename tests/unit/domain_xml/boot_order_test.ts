// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { type DefinitionFlags, definitionFromFlags } from "../../../lib/cli/definition/flags.ts";
import type { DomainContext } from "../../../lib/domain_xml/context.ts";
import { editDomainXml } from "../../../lib/domain_xml/edit/edit.ts";
import { pendingChanges } from "../../../lib/domain_xml/live/plan.ts";
import { buildDomainXml } from "../../../lib/domain_xml/mod.ts";
import { withRemovedSettings } from "../../../lib/model/definition/settings.ts";
import { validateVmdef } from "../../../lib/model/definition/validate.ts";
import { DiskBus, DiskDevice, NetModel, NetType } from "../../../lib/model/enums.ts";
import { allDisks, type Vmdef } from "../../../lib/model/vm.ts";
import { disk, SMALL_VMDEF } from "../../support/vmdef_examples.ts";
import { parseWithoutIds } from "../../support/without_ids.ts";

const KVM: DomainContext = {
  arch: "x86_64",
  domainType: "kvm",
  libvirtVersion: 11_000_000,
  capabilities: undefined,
};
const nic = (n: number) => ({
  name: `br${n}`,
  nettype: NetType.bridge,
  model: NetModel.virtio,
  mac: `52:54:00:00:00:0${n}`,
});
const VM: Vmdef = {
  ...SMALL_VMDEF,
  osdisk: disk("/vms/ds/os.qcow2", { bus: DiskBus.sata }),
  disks: [
    disk("/vms/ds/a.qcow2"),
    disk("/vms/ds/cd.iso", { device: DiskDevice.cdrom, bus: DiskBus.sata }),
    disk("/vms/ds/b.qcow2"),
  ],
  nets: [nic(0), nic(1)],
};
const SOURCES: Readonly<Record<string, string>> = {
  disk0: "os.qcow2",
  disk1: "a.qcow2",
  disk2: "b.qcow2",
  cdrom0: "cd.iso",
  net0: "br0",
  net1: "br1",
};

const read = (xml: string) => parseWithoutIds(xml).def;
const built = (def: Vmdef) => buildDomainXml("6b1f9bfe-6e3e-4f0e-9f3e-000000000011", def, KVM);
const edited = (xml: string, def: Vmdef) => editDomainXml(xml, def, KVM);

/** As `vm update` does it. */
function updated(xml: string, flags: DefinitionFlags): string {
  const old = read(xml);
  return edited(xml, withRemovedSettings(definitionFromFlags(flags, old, old), old));
}

/** What libvirt would boot from, read without the product's parser. */
function bootSources(xml: string): readonly string[] {
  return [...xml.matchAll(/<(disk|interface) .*?<\/\1>/gs)].flatMap(([device]) => {
    const order = /<boot order="(\d+)"/.exec(device)?.[1];
    return order
      ? [{ order: Number(order), source: /<source \w+="(?:[^"]*\/)?([^"]+)"/.exec(device)?.[1] ?? "" }]
      : [];
  }).sort((a, b) => a.order - b.order).map(({ source }) => source);
}

Deno.test("any order reaches libvirt and is read back, and the disks keep their places", async () => {
  const orders = fc.shuffledSubarray(Object.keys(SOURCES), { minLength: 1 });
  await fc.assert(
    fc.property(orders, orders, (first, second) => {
      const created = built({ ...VM, boot_order: first });
      for (
        const [xml, asked] of [
          [created, first],
          [edited(created, { ...VM, boot_order: second }), second],
        ] as const
      ) {
        const order = [...new Set([...asked, "disk0"])];
        assert.deepEqual(bootSources(xml), order.map((name) => SOURCES[name]));
        assert.deepEqual(read(xml), { ...read(built(VM)), boot_order: order });
      }
      assert.deepEqual(bootSources(edited(created, { ...VM, boot_order: [] })), ["os.qcow2", "cd.iso"]);
    }),
    { seed: 1, numRuns: 40 },
  );
});

Deno.test("the order stays with its devices when others are removed", () => {
  const xml = built({ ...VM, boot_order: ["net1", "disk2", "disk1", "disk0"] });
  const byFlags = updated(xml, { removeDisk: ["/vms/ds/a.qcow2"], removeNet: ["br0"] });
  const byOlderClient = edited(xml, { ...VM, disks: VM.disks.slice(1), nets: [nic(1)] });
  for (const result of [byFlags, byOlderClient]) {
    assert.deepEqual(bootSources(result), ["br1", "b.qcow2", "os.qcow2"]);
    assert.deepEqual(read(result).boot_order, ["net0", "disk1", "disk0"]);
  }
});

Deno.test("another OS disk, or a new CD-ROM, does not disturb the order", () => {
  const xml = built({ ...VM, disks: [disk("/vms/ds/a.qcow2")], boot_order: ["net0", "disk0"] });
  assert.deepEqual(bootSources(updated(xml, { cdrom: ["/vms/ds/cd.iso"] })), ["br0", "os.qcow2"]);
  const swapped = edited(xml, { ...VM, osdisk: disk("/vms/ds/a.qcow2"), disks: [VM.osdisk] });
  assert.deepEqual(bootSources(swapped), ["br0", "os.qcow2", "a.qcow2"]);
  assert.deepEqual(allDisks(read(swapped)).map(({ path }) => path), ["/vms/ds/a.qcow2", "/vms/ds/os.qcow2"]);
});

Deno.test("an order replaces network boot, which then moves the NIC within it", () => {
  const xml = updated(built({ ...VM, network_boot: "last" }), { hardware: { boot_order: ["cdrom0,net1"] } });
  assert.deepEqual([bootSources(xml), read(xml).network_boot], [["cd.iso", "br1", "os.qcow2"], undefined]);
  assert.deepEqual(bootSources(updated(xml, { networkBoot: "none" })), ["cd.iso", "os.qcow2"]);
  assert.deepEqual(bootSources(edited(xml, { ...VM, network_boot: "first" })), ["br0", "cd.iso", "os.qcow2"]);
  const plain = updated(xml, { networkBoot: "last", hardware: { boot_order: ["none"] } });
  assert.deepEqual([bootSources(plain), read(plain).boot_order], [["os.qcow2", "cd.iso", "br0"], undefined]);
});

Deno.test("an order replaces that of another tool, and waits for the next start", () => {
  const foreign = built(VM).replace(/<boot order="\d"\/>/g, "").replace("</os>", '<boot dev="hd"/></os>');
  const xml = updated(foreign, { hardware: { boot_order: ["cdrom0,disk0"] } });
  assert.doesNotMatch(xml, /<boot dev/);
  assert.deepEqual(pendingChanges(foreign, xml), [{ field: "boot_order", what: "change the boot order" }]);
});

Deno.test("mistakes are named, but a restored VM may lack a device", () => {
  const refusal = (flags: DefinitionFlags, pattern: RegExp) =>
    assert.throws(
      () => definitionFromFlags(flags, VM),
      (error) => pattern.test(Object(error).issues[0].message),
    );
  refusal(
    { hardware: { boot_order: ["cdrom"] } },
    /names "cdrom", but the VM has disk0, disk1, cdrom0, disk2, net0/,
  );
  refusal({ hardware: { boot_order: ["net0"] }, networkBoot: "first" }, /cannot be combined/);
  for (const boot_order of [["usb0"], ["disk0", "disk0"], ["disk00"]]) {
    assert.equal(validateVmdef({ ...VM, boot_order })[0]?.field, "boot_order");
  }
  assert.deepEqual(read(built({ ...VM, nets: [], boot_order: ["net0", "cdrom0"] })).boot_order, [
    "cdrom0",
    "disk0",
  ]);
});
