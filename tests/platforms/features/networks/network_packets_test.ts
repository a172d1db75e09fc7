// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { KernelGuest } from "../../../../scripts/kernel_guest/guest.ts";
import { dataPlaneSteps } from "../../../support/network/data_plane_steps.ts";
import { paths } from "../../../support/network/paths.ts";
import { network, port, WiredHosts } from "../../../support/network/wired_hosts.ts";

Deno.test("managed networks on Debian's kernel, which has VLANs and tracks bridged connections", async (t) => {
  await using guest = await KernelGuest.boot({ name: "switch", clockSlowdown: 4 });
  const hosts = await WiredHosts.on(guest);

  await t.step("a VLAN carries its own guests, and a check finds a switch port without it", async () => {
    const on = (vlan: number) =>
      network(`v${vlan}`, { driver: "vlan", uplink: "br0", vlan, subnet: "10.80.0.0/24" });
    const [v20, v30] = [on(20), on(30)];
    const plan = { networks: [v20, v30], ports: [port(v20, 11), port(v20, 12), port(v30, 13)] };
    await hosts.in(
      "sw",
      `ip link set br0 type bridge vlan_filtering 1
      bridge vlan add dev p1 vid 20-30; bridge vlan add dev p2 vid 20`,
    );
    for (const n of [1, 2]) assert.deepEqual(await hosts.apply(n, plan), {});
    for (const [n, on, index] of [[1, v20, 11], [2, v20, 12], [1, v30, 13]] as const) {
      await hosts.boot(n, on, index);
    }
    const devices = await hosts.in("h1", "cat /sys/class/net/*/ifindex");
    await paths(hosts, "g11 10.80.0.12 80", "!g13 10.80.0.11 80", "!g13 10.80.0.12 80");
    assert.deepEqual(await hosts.check(v20), []);
    assert.deepEqual(await hosts.check(v30), ["h1 h2 vlan", "h2 h1 vlan"]);
    assert.equal(await hosts.in("h1", "cat /sys/class/net/*/ifindex"), devices, "a repair replaces nothing");
    await hosts.sh("for guest in g11 g12 g13; do ip -n $guest link delete eth0; done");
    for (const n of [1, 2]) await hosts.apply(n, {});
  });

  await dataPlaneSteps(t, hosts);
});
