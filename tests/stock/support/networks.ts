// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { StockHost } from "./stock_host.ts";
import { StockVm } from "./stock_vm.ts";

/** CAP_KILL, SETGID, SETUID, NET_BIND_SERVICE, NET_ADMIN and NET_RAW. */
const CAPABILITIES = "00000000000034e0";

/** An overlay's dnsmasq runs only on hosts that have one of its guests. */
const DNSMASQ_USER = `agent=$(systemctl show virtxd-network --value --property MainPID)
  ps -o user= -p "$(pgrep -nP $agent dnsmasq)"`;

/** virtxd starts the confined agent, which sets up a VLAN and an overlay. A guest migrates on both. */
export async function managedNetworks(host: StockHost, other: StockHost): Promise<void> {
  const id = host.host.name.replace(/\D/g, ""), [vlan, overlay] = [`vlan${id}`, `lan${id}`];
  await host.virtx(`network create ${vlan} --vlan 2${id} --uplink br0`);
  // An emulated host starts the agent more slowly than a change waits for it.
  for (const one of [host, other]) await one.shows(`ip -d link show vtu.${vlan}`, RegExp(`802.1Q id 2${id}`));
  await host.virtx(`network create ${overlay}`);
  await host.virtx(`firewall create ${vlan} --in tcp:22`);
  for (const name of [vlan, overlay]) await host.shows(`virtx network check ${name}`, /works on/);

  const confined = await host.must(`pid=$(systemctl show virtxd-network --value --property MainPID)
    awk '/^(CapBnd|NoNewPrivs|Seccomp):/ { print $2 }' /proc/$pid/status
    ls /proc/$pid/root/var/lib/virtxd | wc -l
    systemctl is-enabled virtxd-network`);
  assert.deepEqual(confined.split(/\s+/), [CAPABILITIES, "1", "2", "0", "enabled"]);
  assert.doesNotMatch(await host.property("CapabilityBoundingSet"), /net_admin/);

  await using vm = await StockVm.create(
    host,
    "wired",
    `--net ${vlan},firewall=${vlan} --net ${overlay} --start`,
  );
  await host.shows(DNSMASQ_USER, /^nobody$/m);
  await vm.virtx(`vm migrate @ --host ${other.host.name}`);
  await other.shows(DNSMASQ_USER, /^nobody$/m);
  const tap = await other.must(`ls /sys/class/net/vtx.${vlan}/brif | grep vtn-`);
  assert.match(await other.must("nft list chain bridge virtxd to-guest"), RegExp(`"${tap}" : jump`));
}
