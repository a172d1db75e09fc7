// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { lunRecords } from "../../../../lib/registry/lun_record.ts";
import { LunFences } from "../../../../lib/vm/luns/lun_fences.ts";
import { SharedStorage } from "../../../support/shared_storage.ts";

Deno.test("a fence never touches the reservations of guests", async () => {
  await using shared = await SharedStorage.create();
  const { devices, leases } = shared.storage();
  const fences = new LunFences({
    host: crypto.randomUUID(),
    lunRecords: lunRecords(shared.tree),
    storage: {
      devices,
      paths: { worldWideName: (path) => path === "/dev/sda" ? "6".repeat(32) : undefined },
    },
    leases,
  });
  // No device can be opened here, so each attempt would fail in another way.
  await assert.rejects(fences.set("/dev/sda", true), { kind: "unimplemented" });
  await fences.set("/dev/sda", false);
  for (const [device, more] of [["lun", ""], ["disk", "<shareable/>"]]) {
    const xml = `<domain type='qemu'><name>vm</name><uuid>${crypto.randomUUID()}</uuid>
    <memory unit='MiB'>64</memory><os><type arch='x86_64' machine='pc'>hvm</type></os><devices>
    <disk type='block' device='${device}'><driver name='qemu' type='raw'/><source dev='/dev/mapper/far'/>
    <target dev='sda' bus='scsi'/>${more}</disk></devices></domain>`;
    await assert.rejects(fences.set("/dev/sda", true, [xml]), { message: /may reserve it itself/ });
  }
});
