// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { readAgentReport } from "../../../lib/libvirt/guest_report.ts";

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
