// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { bracketed, formatAddress, parseAddress } from "../../../lib/std/address.ts";
import { ipv6Text, isUnicastAddress, parseIp } from "../../../lib/std/ip.ts";

Deno.test("an address is read as it is written, IPv6 in brackets", () => {
  for (const text of ["127.0.0.1:7373", "serf.example:0", "[::1]:65535", "[fe80::1]:80"]) {
    const address = parseAddress(text);
    assert.ok(address);
    assert.equal(formatAddress(address), text);
  }
  assert.deepEqual(parseAddress("[::1]:80"), { hostname: "::1", port: 80 });
});

Deno.test("a text that is not an address is refused", () => {
  for (
    const text of ["", "host", "host:", ":80", "::1:80", "[host]:80", "host:65536", "a b:80", "host:80x"]
  ) {
    assert.equal(parseAddress(text), undefined, text);
  }
});

Deno.test("a host is written for a URL", () => {
  assert.equal(bracketed("::1"), "[::1]");
  assert.equal(bracketed("virt1"), "virt1");
});

Deno.test("an IPv6 address is written as the runtime writes it", () => {
  for (const text of ["::", "::1", "1::", "2001:db8::1:0:0:1", "2001:db8:0:1:1:1:1:1", "fe80::a:0:b"]) {
    assert.equal(ipv6Text(bytesOf(text)), text);
  }
  const mapped = new Uint8Array([...new Uint8Array(10), 0xff, 0xff, 192, 0, 2, 1]);
  assert.equal(ipv6Text(mapped), "::ffff:192.0.2.1");
});

function bytesOf(text: string): Uint8Array {
  const [head = "", tail = ""] = text.split("::");
  const groups = (part: string) => part === "" ? [] : part.split(":");
  const zeros = 8 - groups(head).length - (text.includes("::") ? groups(tail).length : 0);
  const all = [...groups(head), ...Array.from({ length: zeros }, () => "0"), ...groups(tail)];
  return new Uint8Array(all.flatMap((group) => [parseInt(group, 16) >> 8, parseInt(group, 16) & 0xff]));
}

Deno.test("only the plain IP address of an interface is a unicast address", () => {
  for (const text of ["10.1.0.2", "fd00::2", "2001:DB8:0::1"]) assert.ok(isUnicastAddress(text), text);
  const others = ["", "virt2", "10.1", "010.1.0.2", "10.1.0.2/24", "10.1.0.2:1", "10.1.0.256", "fd00:::2"];
  for (const text of [...others, "0.0.0.0", "127.0.0.1", "224.0.0.1", "::", "0::1", "fe80::1", "ff02::1"]) {
    assert.ok(!isUnicastAddress(text), text);
  }
});

Deno.test("parseIp only reads the usual forms of an address", () => {
  assert.equal(parseIp("192.0.2.1")?.toString(), "192.0.2.1");
  assert.equal(parseIp("2001:DB8:0::1")?.toString(), "2001:db8::1");
  assert.equal(parseIp("::1.2.3.4")?.toString(), "::102:304");
  const unusual = [
    "010.0.0.1",
    "0x7f.0.0.1",
    "127.1",
    "2130706433",
    "1.2.3.256",
    "1.2.3.4 ",
    "1.2.3.4\n",
    "",
  ];
  for (const text of [...unusual, "::ffff:010.0.0.1", "fe80::1%eth0", "1::2::3", "::00001", "abc"]) {
    assert.equal(parseIp(text), undefined, text);
  }
});
