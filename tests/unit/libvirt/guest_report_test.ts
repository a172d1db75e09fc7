// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { withDisks } from "../../../lib/domain_xml/live/guest_disks.ts";
import { readAgentReport } from "../../../lib/libvirt/guest_report.ts";
import { fullestFirst, percentUsed } from "../../../lib/model/guest.ts";

function report(told: Readonly<Record<string, string | number>>) {
  return readAgentReport({ string: (name) => told[name] as string, number: (name) => told[name] as number });
}

Deno.test("only addresses that others can use are taken from a guest", () => {
  const addresses = [
    "127.0.0.1",
    ...["::1", "0::1", "0000:0:0:0:0:0:0:1", "::0", "::ffff:127.0.0.1"],
    "fe80::1",
    "169.254.0.1",
    "-oProxyCommand=x",
    "1.2.3",
    "::1%x",
    "2001:DB8::1",
    "192.0.2.7",
  ];
  const { interfaces } = report({
    "if.count": 2,
    "if.0.name": "eth0",
    "if.0.hwaddr": "52:54:00:AA:00:01",
    "if.0.addr.count": addresses.length,
    ...Object.fromEntries(addresses.map((address, at) => [`if.0.addr.${at}.addr`, address])),
  });
  assert.deepEqual(interfaces, [{
    name: "eth0",
    mac: "52:54:00:aa:00:01",
    addresses: ["2001:db8::1", "192.0.2.7"],
  }]);
});

Deno.test("a guest can neither flood its host nor write to a terminal", () => {
  const { hostname, users, filesystems } = report({
    "hostname": `\x1b[2J${"x".repeat(10_000)}`,
    "user.count": 2 ** 31,
    "fs.count": 1,
    "fs.0.total-bytes": 2 ** 64,
  });
  assert.deepEqual([hostname.length, hostname[0], users.length], [255, "\ufffd", 64]);
  assert.ok(Number.isSafeInteger(filesystems[0]?.total));
});

const LIVE = `<domain><devices>
  <disk><source file="/vms/a.raw"/><target dev="vda"/></disk>
  <disk><source file="/vms/b.raw"/><target dev="vdb"/><serial>data</serial></disk>
</devices></domain>`;

function fileSystemsOf(all: readonly Readonly<Record<string, string | number>>[]) {
  const fields = all.flatMap((one, at) =>
    Object.entries(one).map(([name, value]) => [`fs.${at}.${name}`, value])
  );
  return fullestFirst(
    withDisks(report({ "fs.count": all.length, ...Object.fromEntries(fields) }).filesystems, LIVE),
  );
}

Deno.test("a file system's disk is found by serial number or address, and a CD is never full", () => {
  const usual = { "total-bytes": 2 ** 30, "disk.count": 1, "disk.0.alias": "vda" };
  const found = fileSystemsOf([
    { ...usual, mountpoint: "/" },
    { ...usual, mountpoint: "/srv", "used-bytes": 2 ** 29, "disk.0.serial": "data" },
    { ...usual, mountpoint: "D:", "used-bytes": 2 ** 30, fstype: "CDFS" },
  ]);
  assert.deepEqual(found.map((one) => [one.mountpoint, percentUsed(one), one.disks]), [
    ["/srv", 50, ["/vms/b.raw"]],
    ["/", 0, ["/vms/a.raw"]],
  ]);
});

Deno.test("whatever an agent reports, mount points are distinct, sizes possible and disks its own", async () => {
  const text = fc.oneof(fc.string({ unit: "binary" }), fc.constantFrom("/", "vda", "data", "/vms/other.raw"));
  const number = fc.bigInt(0n, 2n ** 64n).map(Number);
  const reported = fc.record({
    "mountpoint": text,
    "total-bytes": number,
    "used-bytes": number,
    "disk.count": number,
    "disk.0.alias": text,
    "disk.0.serial": text,
  });
  await fc.assert(
    fc.property(fc.array(reported), (all) => {
      const found = fileSystemsOf(all);
      assert.equal(new Set(found.map(({ mountpoint }) => mountpoint)).size, found.length);
      for (const { used, total, disks } of found) {
        assert.ok(Number.isSafeInteger(total) && used >= 0 && used <= total);
        assert.ok(disks?.every((path) => LIVE.includes(`file="${path}"`)));
      }
    }),
    { seed: 1, numRuns: 50 },
  );
});
