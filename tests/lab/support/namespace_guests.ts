// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { LabHost } from "../../../scripts/lab/host.ts";

/** Configures a NIC with nothing but what DHCP tells it, and prints that. */
const LEASE_SCRIPT = `#!/bin/sh
test $1 = bound || exit 0
ip link set $interface mtu $mtu
ip address add $ip/$mask dev $interface
test -z "$router" || ip route add default via $router
echo $ip $dns $domain
`;

/**
 * Network namespaces that stand in for the operating systems of running VMs, which take much CPU time to
 * boot. Each takes over its VM's bridge port: a veth pair gets the name, bridge and MAC address that libvirt
 * gave the tap, so the same rules apply.
 */
export class NamespaceGuests {
  readonly #hosts = new Map<string, LabHost>();

  /** Creates the namespace `name` for a VM with one NIC. It serves the TCP ports 22 and 80. */
  async attach(name: string, host: LabHost, uuid: string): Promise<void> {
    const nics = await host.exec(["virsh", "-q", "domiflist", uuid]);
    const [tap, , bridge, , mac] = nics.trim().split(/\s+/);
    assert.ok(mac, nics);
    const script = `cat > /tmp/lease; chmod +x /tmp/lease
      echo ${tap} ${bridge} > /tmp/port-${name}
      ip netns add ${name}
      ip link set ${tap} down nomaster
      ip link set ${tap} name idle-${name}
      ip link add ${tap} up mtu $(cat /sys/class/net/idle-${name}/mtu) master ${bridge} \\
        type veth peer name eth0 address ${mac} netns ${name}`;
    await host.exec(["sh", "-ec", script], { stdin: LEASE_SCRIPT });
    this.#hosts.set(name, host);
    await this.in(name, "ip link set eth0 up; for port in 22 80; do busybox httpd -p $port -h /run; done");
  }

  /** Gives the VM its port back, so that libvirt can stop or migrate it. */
  async detach(name: string): Promise<void> {
    const script = `read tap bridge < /tmp/port-${name}
      ip link delete $tap
      ip link set idle-${name} name $tap
      ip link set $tap up master $bridge
      kill $(ip netns pids ${name})
      ip netns delete ${name}`;
    await this.#hosts.get(name)?.exec(["sh", "-ec", script]);
    this.#hosts.delete(name);
  }

  /** Creates the namespace `name` as another machine on the hosts' LAN, and returns its address. */
  async addClient(name: string, host: LabHost): Promise<string> {
    const address = host.address.replace(/\d+$/, "200");
    const script = `ip netns add ${name}
      ip link add ${name} up master br0 type veth peer name eth0 netns ${name}
      ip -n ${name} link set eth0 up
      ip -n ${name} address add ${address}/24 dev eth0`;
    await host.exec(["sh", "-ec", script]);
    this.#hosts.set(name, host);
    return address;
  }

  /** Configures a guest by DHCP, and returns what it was told. */
  async lease(name: string): Promise<Readonly<Record<"address" | "dns" | "domain", string>>> {
    const told = await this.in(name, "busybox udhcpc -nqf -t 50 -T 1 -O mtu -s /tmp/lease");
    const [address = "", dns = "", domain = ""] = told.split(" ");
    return { address, dns, domain };
  }

  /** Runs a script that must succeed in a guest. */
  async in(name: string, script: string): Promise<string> {
    const host = this.#hosts.get(name);
    assert.ok(host, `no guest ${name}`);
    return (await host.exec(["ip", "netns", "exec", name, "sh", "-ec", script])).trim();
  }
}
