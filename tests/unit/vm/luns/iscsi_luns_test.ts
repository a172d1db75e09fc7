// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { buildDomainXml } from "../../../../lib/domain_xml/mod.ts";
import { DomainState } from "../../../../lib/libvirt/bindings/constants.ts";
import { DiskBus, DiskDevice, DiskProvisioning } from "../../../../lib/model/enums.ts";
import { lunId } from "../../../../lib/model/storage/pool.ts";
import { deviceWorker } from "../../../support/device_worker.ts";
import { LoopDevice } from "../../../support/loop_device.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { numberedUuid } from "../../../support/vm_info.ts";
import { disk, SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

/** VIR_DOMAIN_PAUSED_IOERROR */
const PAUSED_IOERROR = 5;
const NAME = "6".repeat(32);
const PATH = "iscsi://san/iqn.2026-01.test:disks/1", SECOND_PATH = PATH.replace("san", "san2");

/** A host that reaches one LUN at two portals. */
async function iscsiHost(lun = { lun: 1, identity: `naa.${NAME}`, bytes: 4 << 20 }): Promise<VmHost> {
  const initiator = { ask: () => Promise.resolve({ targets: [], luns: [lun] }) };
  const blockDevices = ["iscsi://san/*/*", "iscsi://san2/*/*", "/dev/loop*"];
  const more = { storage: { initiator, blockDevices, deviceWorker }, wipesLuns: true };
  return await VmHost.start(undefined, undefined, undefined, undefined, more);
}

function withDisk(path: string, more = {}) {
  return { ...SMALL_VMDEF, osdisk: disk(path, more) };
}

/** Defines a VM as virsh would, so that this host has never logged in for it. */
async function define(
  { host: { hypervisor, monitor } }: VmHost,
  edit = (xml: string) => xml,
): Promise<string> {
  const vm = numberedUuid(1), def = { ...withDisk(PATH), name: "old" };
  await hypervisor.define(edit(buildDomainXml(vm, def, monitor.context(def.firmware))));
  await monitor.refresh(vm);
  return vm;
}

const OF_OTHER_TOOLS = {
  "has made": (xml: string) => xml.replace(/<alias name="ua-[^>]*>/, ""),
  "has made shareable": (xml: string) => xml.replace("</disk>", "<shareable/></disk>"),
};

for (const [how, edit] of Object.entries(OF_OTHER_TOOLS)) {
  Deno.test(`an iSCSI disk that virsh ${how} is not given away at another portal`, async () => {
    await using host = await iscsiHost();
    await define(host, edit);
    await assert.rejects(host.vms.create({ vmdef: withDisk(SECOND_PATH), host: "" }), /belongs to VM "old"/);
  });

  Deno.test(`an iSCSI disk that virsh ${how} is not wiped through the kernel`, async () => {
    await using loop = await LoopDevice.create(4);
    await using host = await iscsiHost();
    host.shared.libc.numberedDeviceName = () => `naa.${NAME}`;
    await define(host, edit);
    const wipe = host.vms.luns.wipe(lunId(NAME), loop.path, { mode: "zero", rate: 0, partitioned: false });
    await assert.rejects(wipe, /belongs to VM "old"/);
  });
}

Deno.test("prov wipes no LUN that may be the VM's iSCSI disk", async () => {
  await using loop = await LoopDevice.create(4);
  await using host = await iscsiHost();
  host.shared.libc.numberedDeviceName = () => `naa.${NAME}`;
  const vmdef = withDisk(loop.path, {
    device: DiskDevice.lun,
    bus: DiskBus.virtioScsi,
    man: 1,
    prov: DiskProvisioning.thick,
  });
  await assert.rejects(host.vms.update(await define(host), { vmdef, deletestorage: false }), /VM's own disk/);
});

Deno.test("a guest that an I/O error has paused is not resumed with another LUN", async () => {
  const lun = { lun: 1, identity: `naa.${NAME}`, bytes: 4 << 20 };
  await using host = await iscsiHost(lun);
  const { vms, host: { hypervisor } } = host;
  const vm = await vms.create({ vmdef: withDisk(PATH), host: "" });
  await vms.boot(vm, { cloud_init: [] });
  await vms.pause(vm);
  const state = hypervisor.state.bind(hypervisor);
  hypervisor.state = async (uuid) => ({ ...await state(uuid), reason: PAUSED_IOERROR });
  hypervisor.diskErrors = () => Promise.resolve([]);
  lun.identity = `naa.${"5".repeat(32)}`;
  await assert.rejects(vms.resume(vm), /is 5+ \(4 MiB\) here, and was 6+/);
  assert.equal((await state(vm)).state, DomainState.paused);
});
