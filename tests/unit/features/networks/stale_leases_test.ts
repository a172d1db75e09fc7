// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { StaleLeases } from "../../../../lib/features/networks/server/agent/stale_leases.ts";

function refusal(duid: string): string {
  return `dnsmasq-dhcp[7]: DHCPADVERTISE(vtx.lan) ${duid} no addresses available\n`;
}

Deno.test("a refused DHCPv6 client is noticed, wherever the log is cut", () => {
  const log = `dnsmasq[7]: started\n${refusal("00:04:aa")}`;
  for (let at = 0; at < log.length; at++) {
    const leases = new StaleLeases(() => 0);
    leases.read(log.slice(0, at));
    assert.equal(leases.needsRestart, false);
    leases.read(log.slice(at));
    assert.equal(leases.needsRestart, true);
  }
});

Deno.test("guests cannot keep dnsmasq restarting", () => {
  let now = 0;
  const leases = new StaleLeases(() => now);
  const restarts = (seconds: number, duid: string): boolean => {
    now = seconds * 1_000;
    leases.read(refusal(duid));
    if (!leases.needsRestart) return false;
    leases.forgotten();
    return true;
  };
  assert.deepEqual(
    [restarts(0, "0a"), restarts(5, "0b"), restarts(10, "0b"), restarts(60, "0a"), restarts(300, "0a")],
    [true, false, true, false, true],
  );
});
