// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { readDevices } from "../../../../lib/features/host_facts/server/devices.ts";
import { readDisks } from "../../../../lib/features/host_facts/server/disks.ts";
import { factsReader } from "../../../../lib/features/host_facts/server/facts.ts";
import { listInterfaces, readNics } from "../../../../lib/features/host_facts/server/nics.ts";
import { outdatedVms } from "../../../../lib/features/host_facts/server/outdated_vms.ts";
import { pciName, PciNames } from "../../../../lib/features/host_facts/server/pci_names.ts";
import { Sysfs } from "../../../../lib/features/host_facts/server/sysfs.ts";
import type { LocalDomain } from "../../../../lib/host/local_domains.ts";
import { Runstate } from "../../../../lib/model/enums.ts";
import { Libc } from "../../../../lib/posix/libc.ts";
import { mountsIn } from "../../../../lib/posix/mounts.ts";
import { must } from "../../../../scripts/command.ts";
import { SERVER_SYSFS } from "../../../support/server_sysfs.ts";
import { TempDir } from "../../../support/temp_dir.ts";

const PCI_IDS =
  "10de  NVIDIA\n# a comment\n\t1eb8  Tesla T4\n\t\t10f8 0001  A board\n8086  Intel\n\t10f8  82599\n";

Deno.test("a server's hardware is read from sysfs", async (t) => {
  await using root = await TempDir.create();
  using libc = Libc.open();
  await must(["sh", "-ec", `cd "$0"; ${SERVER_SYSFS}`, root.path]);
  await Deno.writeTextFile(`${root.path}/pci.ids`, PCI_IDS);
  const sysfs = new Sysfs(libc, root.path);

  await t.step("devices have names, groups, and what the host would lose", async () => {
    const devices = await readDevices(sysfs, new PciNames([`${root.path}/none`, `${root.path}/pci.ids`]));
    assert.deepEqual(
      devices.map(({ source, name, iommugroup, provides }) => [source, name, iommugroup, ...provides]),
      [
        ["0000:03:00.0", "NVIDIA Tesla T4", 1],
        ["0000:03:00.1", "NVIDIA device 10f8", 1],
        ["0000:04:00.0", "Intel device 1572", 2, "eno1"],
        ["0000:05:00.0", "144d:a808", 3, "nvme0n1"],
        ["0000:06:00.0", "1b21:1142", undefined],
        ["1-4.2", "Yubico YubiKey", undefined],
        ["6b1f9bfe-6e3e-4f0e-9f3e-000000000012", "GRID T4-2Q", undefined],
      ],
    );
    assert.deepEqual(devices.filter(({ problem }) => problem).map(({ driver }) => driver), ["xhci_hcd"]);
  });

  await t.step("a disk has its mounts and volumes, but not the sandbox's mounts", () => {
    const mounts = mountsIn(
      "2 1 0:31 /usr /usr ro - btrfs /dev/nvme0n1p1 rw\n1 0 0:31 / / rw - btrfs /dev/nvme0n1p1 rw",
    );
    assert.deepEqual(readDisks(sysfs, mounts), [
      {
        name: "nvme0n1",
        model: "Samsung SSD 970",
        wwid: "eui.0025",
        size: 10 * 2 ** 20,
        rotational: false,
        uses: ["/", "vg-data"],
      },
    ]);
  });

  await t.step("NICs are listed without loopback, taps and link-local addresses", async () => {
    const link = { flags: ["UP", "LOWER_UP"], mtu: 9000 };
    const addresses = [
      { local: "192.0.2.1", prefixlen: 24, scope: "global" },
      { local: "fe80::1", prefixlen: 64, scope: "link" },
    ];
    const loopback = (await listInterfaces()).find(({ ifname }) => ifname === "lo") ?? assert.fail();
    const nics = await readNics(sysfs, [
      loopback,
      { ...link, ifname: "eno1", master: "br0" },
      { ...link, ifname: "vnet0", master: "br0" },
      { ...link, ifname: "br0", flags: ["UP"], addr_info: addresses },
    ]);
    assert.deepEqual(nics, [
      {
        name: "eno1",
        kind: "ethernet",
        mac: "",
        up: true,
        mtu: 9000,
        speed: 10_000,
        master: "br0",
        addresses: [],
      },
      { name: "br0", kind: "bridge", mac: "", up: false, mtu: 9000, addresses: ["192.0.2.1/24"] },
    ]);
  });
});

Deno.test("a malformed PCI ID has no name", () => {
  for (const id of ["", ":", "....:....", "10de:("]) assert.equal(pciName(PCI_IDS, id), undefined);
});

Deno.test("a source that hangs or fails costs only its field, and is not started twice", async () => {
  let starts = 0;
  const read = factsReader({
    kernel: () => "6.1",
    libvirt: () => Promise.reject(new Error("it is down")),
    qemu: () => new Promise(() => starts++),
  }, 1);
  await read();
  const { kernel, unknown } = await read();
  assert.deepEqual([kernel, starts], ["6.1", 1]);
  assert.deepEqual(unknown, [
    { field: "libvirt", reason: "it is down" },
    { field: "qemu", reason: "the query timed out" },
  ]);
});

Deno.test("a VM is outdated if its own emulator was replaced or removed since it started", async () => {
  await using root = await TempDir.create();
  using libc = Libc.open();
  await Deno.writeTextFile(`${root.path}/qemu`, "");
  await Deno.utime(`${root.path}/qemu`, 0, 0); // as a package does
  const installed = Number((await Deno.stat(`${root.path}/qemu`)).ctime);
  const domain = (name: string, runstate: Runstate, emulator = "qemu"): LocalDomain =>
    ({
      uuid: name,
      summary: { name },
      runstate,
      xml: `\n    <emulator>${root.path}/${emulator}</emulator>`,
    }) as LocalDomain;
  const outdated = await outdatedVms(
    [
      domain("old", Runstate.running),
      domain("old-paused", Runstate.paused),
      domain("old-off", Runstate.poweroff),
      domain("new", Runstate.running),
      domain("removed", Runstate.running, "gone"),
    ],
    { qemuStarted: (name) => installed + (name.startsWith("old") ? -1 : 1), qemuPid: () => undefined },
    libc,
  );
  assert.deepEqual(outdated.map(({ name }) => name), ["old", "old-paused", "removed"]);
});
