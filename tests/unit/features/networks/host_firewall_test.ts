// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import {
  blockingTables,
  tablesDroppingDhcp,
} from "../../../../lib/features/networks/server/host_firewall.ts";

const OURS = 'iifname "vtx.*" accept';

/** A table with these chains, as nft lists it. */
function table(chains: Record<string, readonly string[]>): string {
  const listed = Object.entries(chains).map(([name, rules]) =>
    `\tchain ${name} {\n${rules.map((rule) => `\t\t${rule}\n`).join("")}\t}\n`
  );
  return `table ip filter {\n${listed.join("\n")}}\n`;
}

function blocks(chains: Record<string, readonly string[]>): boolean {
  return blockingTables(`table inet virtxd {\n}\n${table(chains)}`).length > 0;
}

function hook(name: string, policy: string): string {
  return `type filter hook ${name} priority filter; policy ${policy};`;
}

Deno.test("a host firewall is in the way until each chain that drops names our bridges", () => {
  const INPUT = [hook("input", "drop"), OURS];
  assert.ok(blocks({ INPUT, FORWARD: [hook("forward", "drop")] }));
  assert.ok(blocks({ FORWARD: [hook("forward", "drop")], UNUSED: [OURS] }));
  assert.ok(!blocks({ INPUT, FORWARD: [hook("forward", "drop"), OURS] }));
  assert.ok(!blocks({ FORWARD: [hook("forward", "drop"), "jump A"], A: ["goto B", "jump A"], B: [OURS] }));
});

Deno.test("a last rule that drops or rejects everything counts as a policy", () => {
  const FORWARD = [hook("forward", "accept"), "ip saddr 192.0.2.1 drop"];
  assert.ok(!blocks({ FORWARD, OUTPUT: [hook("output", "drop")] }));
  assert.ok(blocks({ FORWARD: [...FORWARD, "drop"] }));
  assert.ok(blocks({ FORWARD: [...FORWARD, "counter packets 0 bytes 0 reject with icmp host-prohibited"] }));
});

Deno.test("DHCP counts as dropped only if no rule could accept it, in any order of the rules", () => {
  const others = [
    'iifname "lo" accept',
    'iifname "virbr0" goto open',
    "ct state { established, related } accept",
    "ct status dnat accept",
    "tcp dport 22 accept",
    "udp sport 67 udp dport 68 counter packets 0 bytes 0 accept",
    "meta l4proto { icmp, ipv6-icmp } accept",
    'log prefix "accept"',
    "jump zones",
  ];
  const openings = [
    OURS,
    'iifname "v*" goto open',
    'iifname != "eth0" accept',
    "iifname @inside accept",
    "udp dport { 53, 67 } ct state { new, untracked } accept",
    "udp dport 60-70 accept",
    "meta mark 0x1 accept",
    "goto open",
  ];
  const drops = (zones: readonly string[]): boolean =>
    tablesDroppingDhcp(
      table({ INPUT: [hook("input", "accept"), "jump zones", "reject"], zones, open: ["accept"] }),
    )
      .length > 0;
  for (let at = 0; at <= others.length; at++) {
    assert.ok(drops(others.slice(0, at)), others[at - 1] ?? "no rule");
    for (const opening of openings) assert.ok(!drops(others.toSpliced(at, 0, opening)), opening);
  }
  assert.deepEqual(tablesDroppingDhcp(table({ FORWARD: [hook("forward", "drop")] })), [], "Docker");
});
