// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { blockingTables } from "../../../../lib/features/networks/server/host_firewall.ts";

const OURS = 'iifname "vtx.*" accept';

/** Whether a table with these chains is in the way, as nft lists it. */
function blocks(chains: Record<string, readonly string[]>): boolean {
  const listed = Object.entries(chains).map(([name, rules]) =>
    `\tchain ${name} {\n${rules.map((rule) => `\t\t${rule}\n`).join("")}\t}\n`
  );
  return blockingTables(`table inet virtxd {\n}\ntable ip filter {\n${listed.join("\n")}}\n`).length > 0;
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
