// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { buildDomainXml } from "../../../../lib/domain_xml/mod.ts";
import { DiskProvisioning } from "../../../../lib/model/enums.ts";
import { lunId } from "../../../../lib/model/storage/pool.ts";
import { PosixError } from "../../../../lib/posix/errno.ts";
import { Registry } from "../../../../lib/registry/registry.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { numberedUuid } from "../../../support/vm_info.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const PATH = "/dev/mapper/data";
/** The device by its name in the kernel, and its number, which no real one has. */
const [KERNEL_PATH, NUMBER] = ["/dev/dm-9999", "253:9999"];
const VM = numberedUuid(5);
const OTHER_HOST = numberedUuid(2);
const LUN = "600140500000000000000000000000a1";
const BOOT = { cloud_init: [] };

/** A host with a VM whose disk is a LUN of 8 MiB, by an alias. The kernel says what `device` has. */
async function prepare() {
  const host = await VmHost.start();
  const device: { name: string | undefined; mib: number } = { name: `mpath-3${LUN}`, mib: 8 };
  const { shared: { libc }, host: { hypervisor, monitor } } = host;
  libc.blockDeviceName = () => device.name;
  libc.blockDeviceBytes = () => device.mib << 20;
  libc.blockDeviceNumber = (path) => {
    if (path === PATH || path === KERNEL_PATH) return NUMBER;
    throw new PosixError("ENOENT", `"${path}" does not exist`);
  };
  const def = { ...SMALL_VMDEF, name: "web", osdisk: diskAt(PATH, { prov: DiskProvisioning.none }) };
  await hypervisor.define(buildDomainXml(VM, def, monitor.context(def.firmware)));
  await monitor.refresh(VM);
  return { host, device };
}

/** Starts the VM and powers it off. */
async function runOnce({ vms }: VmHost): Promise<void> {
  await vms.boot(VM, BOOT);
  await vms.shutdown(VM, { force: 2 });
}

/** Does what the error tells, as virsh does it. */
async function confirmDevices({ host: { hypervisor, monitor } }: VmHost): Promise<void> {
  const [uri, key] = ["virtxd-devices", "virtxd-devices"];
  await hypervisor.setMetadata(VM, { uri, key, xml: undefined, live: false });
  await monitor.refresh(VM);
}

Deno.test("a VM does not start on another LUN than before, nor on one that has shrunk", async () => {
  const { host, device } = await prepare();
  await using _host = host;
  await runOnce(host);
  const changes = [
    [
      { name: "mpath-3600140500000000000000000000000b2" },
      /is 6\w+b2 \(8 MiB\) here, and was 6\w+a1 \(8 MiB\)/,
    ],
    [{ mib: 7 }, /is 6\w+a1 \(7 MiB\) here, and was 6\w+a1 \(8 MiB\)/],
    [{ name: undefined }, /is a device without a name \(8 MiB\) here, and was 6\w+a1/],
  ] as const;
  for (const [change, message] of changes) {
    const before = { ...device };
    Object.assign(device, change);
    const owned = await host.owned();
    await assert.rejects(host.vms.boot(VM, BOOT), { kind: "conflict", message });
    assert.deepEqual(await host.owned(), owned);
    Object.assign(device, before);
  }
  Object.assign(device, { name: `naa.${LUN}`, mib: 16 }); // without multipath, and larger
  await runOnce(host);
  device.mib = 8;
  await assert.rejects(host.vms.boot(VM, BOOT), /was 6\w+a1 \(16 MiB\)/);
});

Deno.test("a VM does not start on what its host has mounted, or swaps to", async () => {
  const { host } = await prepare();
  await using _host = host;
  const { libc } = host.shared;
  const { readKernelFile, findKernelFile } = libc;
  libc.readKernelFile = (path) =>
    readKernelFile.call(libc, path) +
    (path.endsWith("/mountinfo") ? `9 1 ${NUMBER} / /srv rw - ext4 ${KERNEL_PATH} rw\n` : "");
  await assert.rejects(host.vms.boot(VM, BOOT), {
    kind: "conflict",
    message: /^Cannot start VM "web": .*"\/dev\/mapper\/data": this host has mounted it, .* at \/srv$/,
  });
  await assert.rejects(host.vms.check.boot(VM, BOOT), /this host has mounted it/);
  libc.readKernelFile = readKernelFile;
  libc.findKernelFile = (path) =>
    path === "/proc/swaps" ? `Filename Type\n${KERNEL_PATH}\tpartition\n` : findKernelFile.call(libc, path);
  await assert.rejects(host.vms.boot(VM, BOOT), { kind: "conflict", message: /swap space of this host$/ });
  libc.findKernelFile = findKernelFile;
  await runOnce(host);
});

Deno.test("an administrator can confirm that a VM is to have another LUN", async () => {
  const { host, device } = await prepare();
  await using _host = host;
  await runOnce(host);
  device.name = "mpath-3600140500000000000000000000000b2";
  await assert.rejects(host.vms.boot(VM, BOOT), / virsh metadata \S+ virtxd-devices --remove --config$/);
  await confirmDevices(host);
  await runOnce(host);
});

Deno.test("a VM that was taken over does not start on another LUN, until an administrator confirms that", async () => {
  const { host, device } = await prepare();
  await using _host = host;
  await runOnce(host);
  const { hypervisor, monitor } = host.host;
  const xml = await hypervisor.definition(VM);
  await hypervisor.undefine(VM);
  await monitor.refresh(VM);
  await host.registry.remove(VM);
  await host.vmRecords.update(VM, () => Promise.resolve({ value: undefined }));
  await new Registry({ tree: host.shared.tree, hostUuid: OTHER_HOST }).write(VM, xml);
  device.name = "mpath-3600140500000000000000000000000b2";
  await assert.rejects(host.vms.register(VM), /b2 \(8 MiB\) here, and was 6\w+a1 .* storage assign 6\w+b2 /);
  // After a disaster, the copies of the LUNs have other names.
  await host.vms.luns.assign(lunId("600140500000000000000000000000b2"), monitor.uuid);
  await host.vms.register(VM);
  await assert.rejects(host.vms.boot(VM, BOOT), /b2 \(8 MiB\) here, and was 6\w+a1 \(8 MiB\)/);
  await confirmDevices(host);
  await runOnce(host);
});
