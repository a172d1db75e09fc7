// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { isRoot, ownAddresses } from "../../../lib/posix/this_machine.ts";
import { run } from "../../../scripts/command.ts";
import { chooseAddress } from "../../../lib/setup/own_address.ts";

const ROUTES = `Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT
eth1\t00000000\t0100000A\t0003\t0\t0\t200\t00000000\t0\t0\t0
eth0\t00000000\t0100000A\t0003\t0\t0\t100\t00000000\t0\t0\t0
eth0\t0000000A\t00000000\t0001\t0\t0\t100\t00FFFFFF\t0\t0\t0
`;
const own = (device: string, address: string) => ({ device, address });
const ETH0 = own("eth0", "10.0.0.1"),
  ETH1 = own("eth1", "192.0.2.1"),
  VIRBR0 = own("virbr0", "192.168.122.1");

Deno.test("the address of the interface with the best default route is this host's", () => {
  assert.equal(
    chooseAddress(undefined, [VIRBR0, ETH1, ETH0, own("eth0", "2001:db8::1")], ROUTES),
    "10.0.0.1",
  );
});

Deno.test("without a default route, a single address is this host's; bridges for guests do not count", () => {
  assert.equal(chooseAddress(undefined, [VIRBR0, ETH1], ""), "192.0.2.1");
});

Deno.test("a host without an IPv4 address of its own takes its IPv6 address", () => {
  const any = "0".repeat(32);
  const route = (metric: string, device: string) =>
    `${any} 00 ${any} 00 ${any} ${metric} 00000001 00000000 00000003 ${device.padStart(8)}\n`;
  const unreachable = route("ffffffff", "lo");
  const first = own("eth0", "2001:db8::1");
  const second = own("eth1", "2001:db8:1::1");
  assert.equal(chooseAddress(undefined, [VIRBR0, first], "", () => unreachable), first.address);
  const routes = route("00000400", "eth0") + route("000000ff", "eth1") + unreachable;
  assert.equal(chooseAddress(undefined, [VIRBR0, first, second], "", () => routes), second.address);
  assert.throws(() => chooseAddress(undefined, [first, second], "", () => unreachable), { code: "invalid" });
  // Two IPv4 addresses remain a question for the user.
  assert.throws(() => chooseAddress(undefined, [ETH0, ETH1, second], "", () => routes), { code: "invalid" });
});

Deno.test("if it is not clear, the error lists the addresses", () => {
  for (
    const [addresses, routes] of [
      [[ETH0, ETH1], ""],
      [[ETH0, own("eth0", "10.0.0.9")], ROUTES],
      [[], ""],
    ] as const
  ) {
    assert.throws(() => chooseAddress(undefined, addresses, routes), {
      code: "invalid",
      message: /Cannot choose an/,
    });
  }
  assert.throws(() => chooseAddress("10.0.0.2", [ETH0], ""), {
    message: /10\.0\.0\.2 .* has 10\.0\.0\.1 \(eth0\)/,
  });
  assert.equal(chooseAddress("192.0.2.1", [ETH0, ETH1], ROUTES), "192.0.2.1");
});

Deno.test("the addresses of this machine are those that ip shows", async () => {
  const { stdout } = await run(["ip", "-json", "address", "show", "up", "scope", "global"]);
  const shown = (JSON.parse(stdout) as { ifname: string; addr_info?: { local?: string }[] }[])
    .flatMap(({ ifname, addr_info = [] }) =>
      addr_info.flatMap(({ local }) => local === undefined ? [] : [`${ifname} ${local}`])
    );
  assert.deepEqual(ownAddresses().map(({ device, address }) => `${device} ${address}`).sort(), shown.sort());
  assert.equal(isRoot(), (await run(["id", "-u"])).stdout === "0\n");
});
