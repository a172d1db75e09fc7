// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { parseRule } from "../../../lib/features/networks/cli/firewall_rules.ts";
import { blockingTables } from "../../../lib/features/networks/server/host_firewall.ts";
import { tapOf } from "../../../lib/domain_xml/managed_nics.ts";
import type { Plan, Port } from "../../../lib/features/networks/server/plan.ts";
import { until } from "../../../scripts/lab/until.ts";
import { paths } from "./paths.ts";
import { network, port, UUIDS, type WiredHosts } from "./wired_hosts.ts";

/** What real packets show of the agent's work. Kernels differ in how they track bridged connections. */
export async function dataPlaneSteps(t: Deno.TestContext, hosts: WiredHosts): Promise<void> {
  const lan = {
    ...network("lan", { subnet: "10.77.0.0/24", subnet6: "fd77::/64" }),
    names: [[3, "db"]] as const,
  };
  const far = network("far", { subnet: "10.78.0.0/24", nat: false });
  const office = network("office", { driver: "bridge", uplink: "br0", subnet: "10.79.0.0/24" });
  const groups = [
    { name: "web", rules: ["tcp:80,70-90", "icmp@10.77.0.2"].map((text) => parseRule("in", text)) },
    { name: "drop", rules: [parseRule("out", "tcp:22@10.77.0.0/24")] },
  ];
  const guests = [
    [1, lan, 2],
    [2, lan, 3],
    [2, lan, 4],
    [1, far, 5],
    [1, office, 6],
    [2, office, 7],
  ] as const;
  const apply = async (changed: readonly Port[] = [], more: Partial<Plan> = {}): Promise<void> => {
    const ports = guests.map(([, on, index]) =>
      changed.find((one) => one.index === index) ?? port(on, index)
    );
    const plan = { networks: [lan, far, office], groups, ports, ...more };
    assert.deepEqual(await Promise.all([1, 2].map((n) => hosts.apply(n, plan))), [{}, {}]);
  };
  const tap = (index: number): string => tapOf("lan", port(lan, index).mac);
  const lease = (guest: string): Promise<string> =>
    hosts.in(guest, "busybox udhcpc -nqf -t 10 -O mtu -s /run/lease");
  const state = async (): Promise<string> => {
    const listed = await hosts.in("h1", "ip -o link; ip -4 address; ip route; nft list ruleset");
    // The kernel may report a new bridge that works as UNKNOWN at first.
    return listed.replaceAll(" state UNKNOWN ", " state UP ");
  };

  await hosts.sh(`printf '#!/bin/sh\\necho $ip $router $dns $mtu $domain' >/run/lease; chmod +x /run/lease
    for address in 203.0.113.1 192.168.50.1; do ip -n sw address add $address dev lo; done
    ip netns exec h1 nft add table inet theirs`);
  for (const namespace of ["sw", "h1", "h2"]) await hosts.serve(namespace);
  const before = await state();
  await apply();
  for (const [n, on, index] of guests) await hosts.boot(n, on, index);

  await t.step("guests get addresses and names, and reach each other across hosts", async () => {
    assert.equal(await lease("g2"), "10.77.0.2 10.77.0.1 10.77.0.1 1450 lan.internal");
    assert.equal(await lease("g5"), "10.78.0.5 10.78.0.1 1450 far.internal");
    const answer = await hosts.in("g2", "busybox nslookup db.lan.internal 10.77.0.1");
    for (const address of ["10.77.0.3", "fd77::3"]) assert.ok(answer.includes(address), answer);
    await paths(
      hosts,
      "g2 10.77.0.3 80",
      "g2 fd77::3 80",
      "g6 10.79.0.7 80",
      "h1 10.77.0.2 22",
      "h2 fd77::3 22",
    );
  });

  await t.step("NAT reaches the internet, but no host, private range or other network", async () => {
    await paths(
      hosts,
      "g2 203.0.113.1 80",
      "g3 203.0.113.1",
      "g2 10.77.0.1",
      "sw 198.18.0.1 22",
      "h1 192.168.50.1 80",
      ...[
        "10.77.0.1",
        "fd77::1",
        "fe80::1%eth0",
        "198.18.0.1",
        "198.18.0.2",
        "198.18.0.254",
        "192.168.50.1",
        "10.78.0.5",
      ]
        .map((address) => `!g2 ${address} 22`),
      "!g5 203.0.113.1 80",
    );
    await apply([], { networks: [{ ...lan, reach: ["0.0.0.0/0"] }, far, office] });
    await hosts.in("sw", "ip route add 10.77.0.0/24 via 198.18.0.1");
    await paths(hosts, "g2 192.168.50.1 80", "!g2 198.18.0.2 22", "!g2 10.78.0.5 22", "!sw 10.77.0.2 22");
    await hosts.in("sw", "ip route delete 10.77.0.0/24");
  });

  await t.step("a host does not become a router between its other networks", async () => {
    await hosts.sh(`ip netns add nas; ip -n h1 link add storage up type veth peer name eth0 netns nas
      ip -n h1 address add 192.168.60.1/24 dev storage; ip -n nas address add 192.168.60.2/24 dev eth0
      ip -n nas link set eth0 up; ip -n nas route add default via 192.168.60.1
      ip -n sw route add 192.168.60.0/24 via 198.18.0.1`);
    await paths(hosts, "h1 192.168.60.2", "!sw 192.168.60.2", "!nas 198.18.0.254 22");
    const table = await hosts.in(
      "h1",
      "nft list table ip virtxd-transit; nft delete table ip virtxd-transit",
    );
    await paths(hosts, "sw 192.168.60.2");
    await hosts.sh("ip netns exec h1 nft -f -; ip -n h1 link delete storage", table);
    await hosts.in("sw", "ip route delete 192.168.60.0/24");
  });

  await t.step("NAT covers IPv6 where a host has it, and the host keeps its advertised route", async () => {
    const route = "ip -6 route show default | grep 'proto ra'";
    const routed = (namespace: string): Promise<string> =>
      until(`a route in ${namespace}`, () => hosts.in(namespace, route).catch(() => undefined), 300_000, 500);
    const advertise = async (): Promise<void> => {
      await hosts.in(
        "sw",
        "dnsmasq -C /dev/null -p 0 -9 -i br0 -x /run/ra --dhcp-range=2001:db8:1::,ra-only",
      );
      await routed("h1");
      await hosts.sh("kill $(cat /run/ra)");
    };
    const settings = "cd /proc/sys/net/ipv6/conf; grep . br0/forwarding default/forwarding */accept_ra";
    const old = await hosts.in("h1", settings);
    await hosts.in("h2", "sysctl net.ipv6.conf.br0.accept_ra=0");
    await hosts.in(
      "sw",
      `sysctl net.ipv6.conf.all.forwarding=1; ip address add 2001:db8:1::fe/64 dev br0 nodad
      for address in 2001:db8:9::1 fd50::1; do ip address add $address dev lo; done`,
    );
    await advertise();
    await apply();
    await routed("g2");
    await hosts.in("h1", `${route}; while ip address show br0 | grep -q tentative; do sleep 0.2; done`);
    await paths(hosts, "g2 2001:db8:9::1 80", "h1 fd50::1 80", "!g2 fd50::1 80", "!g2 2001:db8:1::fe 80");
    assert.equal(await hosts.in("h1", settings), old);
    assert.equal(await hosts.in("h2", "sysctl -n net.ipv6.conf.all.forwarding"), "0");
    await assert.rejects(hosts.in("g3", route));

    await hosts.in("h1", "ip -6 route flush default");
    await advertise();
    const later = network("later");
    await apply([], { networks: [lan, far, office, later], ports: [port(later, 20)] });
    assert.match(await hosts.in("h1", `${route}; sysctl net.ipv6.conf.vtx/later.forwarding`), /= 1$/);
  });

  await t.step("groups allow only what they name, and replies", async () => {
    await apply([port(lan, 3, "web"), port(lan, 4, "drop"), port(office, 7, "web")]);
    await paths(
      hosts,
      ...[
        "g2 10.77.0.3 80",
        "g2 fd77::3 80",
        "g2 10.77.0.3",
        "g3 10.77.0.2 22",
        "g3 fd77::2 22",
        "g3 203.0.113.1 80",
      ],
      ...["!g2 10.77.0.3 22", "!g2 fd77::3 22", "!g2 fd77::3", "!h2 10.77.0.3 22", "h2 10.77.0.3 80"],
      ...[
        "g4 10.77.0.2 22",
        "!g4 10.77.0.2 80",
        "!g4 10.77.0.3 22",
        "!g4 10.77.0.3 80",
        "!g4 203.0.113.1 22",
      ],
      ...["g6 10.79.0.7 80", "!g6 10.79.0.7 22", "g7 10.79.0.6 22"],
    );
    const dhcp6 = "dhclient -6 -1 -D LL -sf /bin/true -lf /run/lease6 -pf /run/dhclient eth0 >/dev/null 2>&1";
    assert.match(
      await hosts.in("g4", `${dhcp6}; cat /run/lease6`),
      /iaaddr fd77::4 [^]*name-servers fd77::1;/,
    );
    assert.match(await lease("g4"), /^10.77.0.4 /);
    assert.match(await hosts.in("g4", "busybox nslookup db.lan.internal 10.77.0.1"), /10.77.0.3/);
  });

  await t.step("a connection survives a move, also if the other end speaks next", async () => {
    await hosts.in(
      "g4",
      `mkfifo /run/said; exec 3<>/run/said; busybox nc -l -p 7 <&3 >/dev/null 2>&1 &
      until ss -ltn | grep -q ':7 '; do sleep 0.1; done`,
    );
    await apply([port(lan, 3, "web")]);
    await hosts.in("g3", "(sleep 900 | busybox nc 10.77.0.4 7) >/run/heard 2>&1 &");
    const say = (word: string): Promise<string> =>
      hosts.sh(
        `echo ${word} >/run/said; timeout 60 sh -c 'until grep -q ${word} /run/heard; do sleep 0.1; done'`,
      );
    await say("before");
    await apply([{ ...port(lan, 3, "web"), isNew: true }]);
    for (const [from, to] of [[2, 1], [1, 2]]) {
      await hosts.sh(
        `ip -n h${from} link set ${tap(3)} netns h${to}; ip -n h${to} link set ${tap(3)} up master vtx.lan`,
      );
      await paths(hosts, "g3 10.77.0.4", "g3 10.77.0.2", "!g4 10.77.0.3 22");
      await say(`on-${to}`);
    }
  });

  await t.step("forged packets arrive only without the guard", async () => {
    const kinds = {
      mac: "ether saddr 52:54:00:00:00:99",
      ip: "ip saddr 10.77.0.99",
      arp: "arp saddr ip 10.77.0.99",
      ip6: "ip6 saddr fd77::99",
      dhcp: "ip saddr 10.77.0.4 udp dport 68",
      advert: "ip6 saddr fd77::4 icmpv6 type nd-router-advert",
    };
    await hosts.in(
      "g3",
      `nft 'add table netdev seen; add chain netdev seen c { type filter hook ingress device eth0 priority 0; }
      ${
        Object.entries(kinds).map(([kind, match]) =>
          `add rule netdev seen c ${match} counter comment "${kind}"`
        ).join("\n")
      }'`,
    );
    const forge = async (): Promise<string[]> => {
      await paths(hosts, "g4 10.77.0.3", "g4 fd77::3");
      await hosts.in(
        "g4",
        `ip address add 10.77.0.99 dev eth0; ip address add fd77::99 dev eth0 nodad
        nft 'add table netdev forge; add chain netdev forge c { type filter hook egress device eth0 priority 0; }
          add rule netdev forge c udp dport 9 ether saddr set 52:54:00:00:00:99
          add rule netdev forge c icmpv6 type echo-request icmpv6 type set nd-router-advert'
        bash -c 'echo >/dev/udp/10.77.0.3/9; echo >/dev/udp/10.77.0.3/68'
        for pair in '10.77.0.99 10.77.0.3' 'fd77::4 fd77::3' 'fd77::99 fd77::3'; do busybox ping -c 1 -W 1 -I $pair & done
        busybox arping -c 1 -w 1 -I eth0 -s 10.77.0.99 10.77.0.3 & wait
        nft delete table netdev forge
        ip address delete 10.77.0.99/32 dev eth0; ip address delete fd77::99/128 dev eth0`,
      );
      const counted = await hosts.in("g3", "nft list table netdev seen");
      return Array.from(counted.matchAll(/packets [1-9].*"(\w+)"/g), ([, kind = ""]) => kind);
    };
    await apply();
    assert.deepEqual(await forge(), []);
    await apply([], { networks: [{ ...lan, guard: false }, far, office] });
    assert.deepEqual(await forge(), Object.keys(kinds));
  });

  await t.step("a tap without rules is closed, and a running guest keeps its rules", async () => {
    await apply();
    await hosts.boot(1, lan, 8);
    await apply([], { networks: [], ports: [], hosts: {}, isPartial: true });
    await paths(hosts, "!g8 10.77.0.2", "!g8 10.77.0.1", "g2 10.77.0.3");
  });

  await t.step({
    name: "a port that another tool adds is closed",
    ignore: await hosts.sh("modinfo -n nft_meta_bridge || true") === "",
    async fn() {
      await apply();
      await hosts.boot(1, lan, 9);
      await hosts.in(
        "h1",
        `ip link set ${tap(9)} down; ip link set ${tap(9)} name vnet0; ip link set vnet0 up`,
      );
      await paths(hosts, "!g9 10.77.0.2", "!g9 10.77.0.3", "!g9 10.77.0.1", "!g2 10.77.0.9", "g2 10.77.0.3");
      assert.doesNotMatch(await hosts.in("g9", "ip -4 neighbour"), /lladdr/);
      await hosts.in("h1", "ip link delete vnet0");
    },
  });

  await t.step("a check names a small MTU, and a host that is no member is not heard", async () => {
    await apply();
    assert.deepEqual(await Promise.all([hosts.check(lan), hosts.check(office)]), [[], []]);
    await hosts.in("sw", "ip link set p2 mtu 1400");
    const found = await hosts.check(lan);
    await hosts.in("sw", "ip link set p2 mtu 1500");
    assert.deepEqual(found, ["h1 h2 mtu", "h2 h1 mtu"]);
    const [self = ""] = UUIDS;
    await hosts.apply(1, { networks: [lan], hosts: { [self]: "198.18.0.1" } });
    assert.deepEqual(await hosts.check(lan), ["h1 h2 blocked", "h2 h1 blocked"]);
  });

  await t.step("an overlay also works between IPv6 addresses", async () => {
    const small = { ...lan, mtu: 1_430 };
    for (const n of [1, 2]) await hosts.in(`h${n}`, `ip address add fd18::${n}/64 dev br0 nodad`);
    const members = Object.fromEntries(UUIDS.map((uuid, at) => [uuid, `fd18::${at + 1}`]));
    await apply([], { networks: [small, { ...far, mtu: 1_430 }, office], hosts: members });
    await paths(hosts, "g2 10.77.0.3 80");
    const device = await hosts.in("h1", "cat /sys/class/net/vtu.lan/ifindex");
    assert.deepEqual(await hosts.check(small), []);
    assert.equal(
      await hosts.in("h1", "cat /sys/class/net/vtu.lan/ifindex"),
      device,
      "a repair replaces nothing",
    );
  });

  await t.step("traffic outlives the agent, which restores everything by itself", async () => {
    await apply([port(lan, 3, "web")]);
    const damage =
      "ip link delete vtx.lan; ip link delete vtu.lan; ip link set vtp.office nomaster; nft flush ruleset";
    const usual = ["g3 10.77.0.2 80", "!g4 10.77.0.3 22", "g6 10.79.0.7 80"];
    await hosts.stopAgent(2);
    await paths(hosts, ...usual);
    await hosts.in("h2", damage);
    await hosts.startAgent(2);
    await paths(hosts, ...usual);
    await hosts.in("h2", damage);
    const isRepaired = "nft list table bridge virtxd && ip link show vtp.office | grep master";
    await until("the repair", () => hosts.in("h2", isRepaired).catch(() => undefined), 300_000, 500);
    await paths(hosts, ...usual);
    assert.match(await lease("g3"), /^10.77.0.3 /);
    assert.match(await hosts.sh("cat /run/h2/log"), /restored the nftables rules/);
    assert.equal(await hosts.sh("cat /run/h1/log"), "");
  });

  await t.step(
    "doctor names a host firewall, and the manual's rules open it, also with br_netfilter",
    async () => {
      const blocking = async (): Promise<readonly string[]> =>
        blockingTables(await hosts.in("h2", "nft --terse list ruleset"));
      await apply([port(lan, 3, "web")]);
      assert.doesNotMatch(
        await hosts.sh("cat /proc/modules || true"),
        /br_netfilter/,
        "the agent never loads it",
      );
      await hosts.in(
        "h2",
        `test -d /proc/sys/net/bridge || modprobe br_netfilter
      sysctl net.bridge.bridge-nf-call-iptables=1
      iptables -P INPUT DROP; iptables -P FORWARD DROP
      iptables -A INPUT -m conntrack --ctstate ESTABLISHED -j ACCEPT`,
      );
      await paths(hosts, "!g4 10.77.0.3 80");
      assert.deepEqual(await blocking(), ["ip filter"]);
      const manual = await Deno.readTextFile(
        new URL("../../../lib/docs/cluster/managed-networks.md", import.meta.url),
      );
      await hosts.in("h2", manual.split("\n").filter((line) => line.startsWith("iptables -")).join("\n"));
      assert.deepEqual(await blocking(), []);
      await paths(hosts, "g2 10.77.0.3 80", "g3 10.77.0.4 80", "g3 203.0.113.1 80", "g6 10.79.0.7 80");
      await paths(hosts, "!g4 10.77.0.3 22", "!g3 10.77.0.1 22", "!g3 198.18.0.2 22");
      assert.match(await lease("g3"), /^10.77.0.3 /);
    },
  );

  await t.step("what does not fit a host is reported, and the host stays as it was", async () => {
    await hosts.in(
      "h1",
      `ip link add vtx.taken type bridge
      for tap in $(ip -o link | grep -o 'vtn-[a-z0-9]*'); do ip link delete $tap; done`,
    );
    const networks = [
      network("taken"),
      network("own", { subnet: "198.18.0.0/25" }),
      network("none", { driver: "bridge", uplink: "br9" }),
      network("big", { driver: "bridge", uplink: "br0", mtu: 9_000 }),
      network("port", { driver: "vlan", uplink: "eth0", vlan: 20 }),
    ];
    assert.deepEqual(await hosts.apply(1, { networks }), {
      taken: "the device vtx.taken exists, and virtxd did not create it",
      own: "the subnet overlaps the host's route to 198.18.0.0/24",
      none: "there is no device br9",
      big: "br0 carries an MTU of at most 1500, not 9000",
      port: "eth0 is a port of br0; use that as the uplink",
    });
    await paths(hosts, "h2 198.18.0.1 22");
    await assert.rejects(hosts.apply(1, { networks: [{ ...office, uplink: "br0 down" }] }), /network device/);
    await hosts.apply(1, {});
    await hosts.in("h1", "ip link delete vtx.taken");
    assert.equal(await state(), before);
  });
}
