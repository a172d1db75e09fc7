// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { tapOf } from "../../../lib/domain_xml/managed_nics.ts";
import { parseRule, ruleLists } from "../../../lib/features/networks/cli/firewall_rules.ts";
import type { Plan } from "../../../lib/features/networks/server/plan.ts";
import { counterOf } from "../../../lib/features/networks/server/policy.ts";
import { until } from "../../../scripts/lab/until.ts";
import { paths, tcpVerdict } from "./paths.ts";
import { network, port, type WiredHosts } from "./wired_hosts.ts";

const CLIENT = "203.0.113.1";
const CLIENT6 = "2001:db8:1::fe";

/** IANA's number, a valid payload in hex, and the destinations in both IP versions. */
const OTHER_PROTOCOLS = {
  vrrp: [112, "3101640100640000c0000201", "224.0.0.18", "ff02::12"],
  esp: [50, "000001000000000100000000000000000000000000000000", "10.77.0.3", "fd77::3"],
  gre: [47, "000008004500001400000000403b0000c0000201c0000202", "10.77.0.3", "fd77::3"],
} as const;

/** Takes groups of four: a protocol, a payload, an IPv4 and an IPv6 address. */
const SEND_RAW = `perl -MSocket=:all -e 'while (($protocol, $hex, $v4, $v6) = splice @ARGV, 0, 4) {
  for $to (pack_sockaddr_in(0, inet_aton $v4), pack_sockaddr_in6(0, inet_pton AF_INET6, $v6)) {
    socket S, sockaddr_family($to), SOCK_RAW, $protocol or die $!;
    send S, pack("H*", $hex), 0, $to or die $!;
  }
}'`;

/** What real packets show of deny rules, named peers, port forwards, routed subnets and conntrack zones. */
export async function firewallSteps(t: Deno.TestContext, hosts: WiredHosts): Promise<void> {
  const plain = network("lan", { subnet: "10.77.0.0/24", subnet6: "fd77::/64" });
  const target = port(plain, 3);
  const lan = { ...plain, published: [[3, target.mac]] as const };
  const other = network("other", { subnet: "10.78.0.0/24" });
  const behind = network("behind", { driver: "bridge", uplink: "br9", subnet: "10.79.0.0/24" });
  const idle = network("idle");
  const guests = [[1, lan, 2], [2, lan, 3], [2, lan, 4], [1, other, 5], [1, behind, 6]] as const;
  const forwards = ([
    ["tcp", "443", 80, ""],
    ["tcp", "7", 0, ""],
    ["tcp", "2021-2023", 21, ""],
    ["tcp", "444", 80, "198.18.0.1"],
    ["udp", "5353", 53, ""],
  ] as const).map(([protocol, ports, target_port, listen]) => (
    {
      name: `port-${ports}`,
      network: "lan",
      vm: crypto.randomUUID(),
      index: 3,
      protocol,
      ports,
      target_port,
      listen,
    }
  ));
  /** Gives g3 and g6 a group for each rule. */
  const apply = async (rules: readonly string[], more: Partial<Plan> = {}): Promise<void> => {
    const groups = rules.map((text, at) => (
      {
        name: `g${at}`,
        ...ruleLists([parseRule(text.startsWith(">") ? "out" : "in", text.replace(">", ""))]),
      }
    ));
    const ports = guests.map(([, on, index]) =>
      port(on, index, ...index % 3 === 0 ? groups.map(({ name }) => name) : [])
    );
    const peers = {
      "tag:role=web": ["10.77.0.2", "fd77::2"],
      "set:office": ["203.0.113.0/24", CLIENT, CLIENT6],
    };
    const plan = { networks: [lan, other, behind, idle], groups, ports, peers, forwards, ...more };
    assert.deepEqual(await Promise.all([1, 2].map((n) => hosts.apply(n, plan))), [{}, {}]);
  };
  const rejected = async (...lines: string[]): Promise<void> => {
    for (const line of lines) {
      const [from = "", to = "", port = ""] = line.split(" ");
      assert.equal(await tcpVerdict(hosts, from, to, port, 15), "reject", line);
    }
  };

  await hosts.in(
    "sw",
    `ip address add ${CLIENT} dev lo; ip address add ${CLIENT6}/64 dev br0 nodad
    ip route add 198.18.0.0/25 dev br0 src ${CLIENT}`,
  );
  await hosts.serve("sw");
  for (const n of [1, 2]) {
    await hosts.in(
      `h${n}`,
      `ip address add 2001:db8:1::${n}/64 dev br0 nodad; ip route add default via ${CLIENT6}
      ip link add br9 up address 02:00:00:00:00:09 type bridge; ip address add 10.79.0.1/24 dev br9`,
    );
  }
  // It has a NAT of its own. Where only virtxd turns forwarding on, the host routes nothing else.
  await hosts.in("h1", "echo 1 > /proc/sys/net/ipv4/ip_forward");
  await apply([]);
  for (const [n, on, index] of guests) await hosts.boot(n, on, index);
  for (const guest of ["g2", "g3", "g4"]) {
    await hosts.in(guest, "ip route replace default via fe80::1 dev eth0");
  }

  await t.step("DHCP runs only for networks with guests", async () => {
    assert.equal(await hosts.sh("cd /run/h1/virtxd-network; echo *.leases"), "lan.leases other.leases");
  });

  await t.step("a dnsmasq that cannot read its files is a problem of its network", async () => {
    const locked = network("locked");
    await hosts.sh("chmod 700 /run/h1/virtxd-network");
    const problems = await hosts.apply(1, { networks: [locked], ports: [port(locked, 9)] });
    await hosts.sh("chmod 755 /run/h1/virtxd-network");
    assert.match(problems.locked ?? "", /Permission denied; check its AppArmor profile/);
  });

  await t.step("a named peer covers both IP versions, and a drop outranks any group", async () => {
    await apply(["tcp:80@role=web", "tcp:22", "drop:tcp:22@role=web", "vrrp", ">drop:tcp:22"]);
    const linkLocal = "fe80::5054:ff:fe00:3%eth0";
    await paths(
      hosts,
      "g2 10.77.0.3 80",
      "g2 fd77::3 80",
      "g4 fd77::3 22",
      "g3 10.77.0.2 80",
      "!g3 10.77.0.2 22",
    );
    await paths(hosts, "!g4 10.77.0.3 80", "!g2 10.77.0.3 22", "!g2 fd77::3 22", `!g2 ${linkLocal} 22`);
  });

  await t.step("counters and the log outlast a change, and an unknown peer allows nothing", async () => {
    await apply(["tcp:80@role=web", "drop:tcp:80@set:unknown", "tcp:22@set:unknown"]);
    const { counters, log } = await hosts.enforced(2);
    assert.equal(counters[counterOf("g0", parseRule("in", "tcp:80@role=web"))], 2);
    const lines = log.map(({ direction, source, port, rule }) => `${direction} ${source} ${port} ${rule}`);
    for (
      const line of [
        "in 10.77.0.4 80 ",
        "in fd77::2 22 drop:tcp:22@tag:role=web",
        "out 10.77.0.3 22 drop:tcp:22",
      ]
    ) {
      assert.ok(lines.includes(line), `${line} in ${lines}`);
    }
    await paths(hosts, "!g2 10.77.0.3 80", "!g2 10.77.0.3 22");
  });

  await t.step("a reject answers guests, hosts and the clients of forwards", async () => {
    await apply(["reject:any", ">reject:tcp:22"]);
    await rejected("g2 10.77.0.3 80", "g4 10.77.0.3 80", "g2 fd77::3 80", "h2 10.77.0.3 80", "h2 fd77::3 80");
    await rejected("g3 10.77.0.2 22", `g3 ${CLIENT} 22`, "h1 10.79.0.6 80");
    await rejected("sw 198.18.0.1 443", "sw 198.18.0.2 443", "sw 2001:db8:1::1 443", "sw 2001:db8:1::2 443");
    for (const address of ["10.77.0.3", "fd77::3"]) {
      const ask = `bash -c 'exec 3<>/dev/udp/${address}/9; echo >&3; timeout 15 cat <&3' 2>&1 || true`;
      assert.match(await hosts.in("g2", ask), /refused/);
    }
  });

  await t.step("VRRP, ESP and GRE pass by their own rules, in both IP versions", async () => {
    const counting = Object.entries(OTHER_PROTOCOLS).flatMap(([name, [number]]) =>
      [4, 6].map((family) =>
        `meta nfproto ipv${family} meta l4proto ${number} counter comment "${name}${family}"`
      )
    );
    const arriving = async (...rules: string[]): Promise<string> => {
      await apply(["tcp:80", ...rules]);
      await hosts.in(
        "g3",
        `nft 'flush ruleset; table inet seen { chain c { type filter hook prerouting priority 0;
        ${counting.join("\n")}\n}\n}'`,
      );
      await hosts.in("g2", `${SEND_RAW} ${Object.values(OTHER_PROTOCOLS).flat().join(" ")}`);
      // These come after them on the same path.
      await paths(hosts, "g2 10.77.0.3 80", "g2 fd77::3 80");
      const counted = await hosts.in("g3", "nft list table inet seen");
      return Array.from(counted.matchAll(/packets [1-9].*"(\w+)"/g), ([, name]) => name).join(" ");
    };
    assert.equal(await arriving("vrrp", "esp@role=web"), "vrrp4 vrrp6 esp4 esp6");
    assert.equal(await arriving("gre"), "gre4 gre6");
    assert.equal(await arriving("any", "drop:vrrp", "drop:gre@role=web"), "esp4 esp6");
  });

  await t.step("a flood is counted in full, and logged in part", async () => {
    await apply(["drop:udp:19"]);
    await hosts.in("g2", "bash -c 'for n in {1..90}; do echo >/dev/udp/10.77.0.3/19; done'");
    const logged = await until(
      "the flood",
      async () => {
        const { counters, log } = await hosts.enforced(2);
        const entries = log.filter(({ port }) => port === 19).length;
        return counters[counterOf("g0", parseRule("in", "drop:udp:19"))] === 90 && entries >= 20
          ? entries
          : undefined;
      },
      120_000,
      500,
    );
    assert.ok(logged < 90, `${logged} entries`);
  });

  await t.step("a forward works at every host, for clients, hosts and guests", async () => {
    await apply([]);
    for (const from of ["sw", "h1", "h2", "g2", "g4", "g5"]) {
      await paths(hosts, `${from} 198.18.0.1 443`, `${from} 198.18.0.2 443`, `${from} 198.18.0.1 444`);
    }
    await paths(
      hosts,
      "sw 2001:db8:1::1 443",
      "sw 2001:db8:1::2 2022",
      "g2 2001:db8:1::1 443",
      "g4 2001:db8:1::2 443",
      "sw 198.18.0.1 2022",
    );
    await paths(hosts, "!sw 198.18.0.2 444", "!sw 198.18.0.1 2021", "!g5 10.77.0.3 80", "!g2 10.77.0.1 443");
    if (!(await hosts.enforced(2)).translatesFirst) await paths(hosts, "g3 198.18.0.2 443");
    await hosts.in("g3", "dnsmasq -C /dev/null -R -x /run/g3.dns --address=/inside.test/192.0.2.7");
    for (const n of [1, 2]) {
      assert.match(
        await hosts.in("sw", `busybox nslookup -type=a inside.test 198.18.0.${n}:5353`),
        /192.0.2.7/,
      );
    }
  });

  await t.step("the guest's firewall sees the address of a forward's client", async () => {
    await apply(["tcp:80@set:office", "tcp:22@role=web"]);
    for (const host of ["198.18.0.1", "198.18.0.2", "2001:db8:1::1"]) {
      await paths(
        hosts,
        `sw ${host} 443`,
        `!sw ${host} 2022`,
        `g2 ${host} 2022`,
        `!g2 ${host} 443`,
        `!g4 ${host} 2022`,
      );
    }
  });

  await t.step("a forwarded connection follows its guest to another host", async () => {
    await apply([]);
    await hosts.in(
      "g3",
      "busybox nc -l -p 7 -e cat >/dev/null 2>&1 & until ss -ltn | grep -q ':7 '; do sleep 0.1; done",
    );
    await hosts.in(
      "sw",
      "mkfifo /run/sent; exec 3<>/run/sent; busybox nc 198.18.0.2 7 <&3 >/run/echoed 2>&1 &",
    );
    const echo = (word: string): Promise<string> =>
      hosts.sh(
        `echo ${word} >/run/sent; timeout 30 sh -c 'until grep -q ${word} /run/echoed; do sleep 0.1; done'`,
      );
    await echo("before");
    const tap = tapOf("lan", target.mac);
    for (const [from, to] of [[2, 1], [1, 2]]) {
      await hosts.sh(
        `ip -n h${from} link set ${tap} netns h${to}; ip -n h${to} link set ${tap} up master vtx.lan`,
      );
      await paths(hosts, "g3 10.77.0.4", "g3 10.77.0.2");
      await echo(`on-${to}`);
    }
  });

  await t.step("an administrator's own DNAT reaches a guest", async () => {
    await hosts.in(
      "h1",
      `nft 'add table ip own; add chain ip own in { type nat hook prerouting priority -100; }
      add rule ip own in tcp dport 8000 dnat to 10.78.0.5:80'`,
    );
    await paths(hosts, "sw 198.18.0.1 8000");
  });

  await t.step("a group does not end the host's own NAT", async () => {
    await apply(["tcp:80", ">any"]);
    for (const match of ["oifname br0", "ip daddr != 10.79.0.0/24"]) {
      await hosts.in(
        "h1",
        `nft 'add table ip own; add chain ip own out { type nat hook postrouting priority 100; }
        flush chain ip own out; add rule ip own out ip saddr 10.79.0.0/24 ${match} masquerade'`,
      );
      await paths(hosts, `g6 ${CLIENT} 80`, "h1 10.79.0.6 80", "!h1 10.79.0.6 22", "g6 198.18.0.1 443");
    }
  });

  await t.step("a routed subnet is reached through any host, in that IP version only", async () => {
    await hosts.in(
      "sw",
      "ip route add 10.77.0.0/24 via 198.18.0.1; ip route add fd77::/64 via 2001:db8:1::1",
    );
    await paths(hosts, "!sw 10.77.0.2 80", "!sw 10.77.0.3 80");
    await apply(["tcp:80"], {
      networks: [{ ...lan, nat: false, routed: ["ipv4"] }, other, behind],
      forwards: [],
    });
    await paths(hosts, "sw 10.77.0.2 80", "sw 10.77.0.3 80", `g2 ${CLIENT} 80`, `g3 ${CLIENT} 80`);
    await paths(hosts, "!sw 10.77.0.3 22", "!sw fd77::2 80", "!g5 10.77.0.2 80", "!sw 198.18.0.1 443");
    await apply([], { networks: [plain, other, behind], forwards: [] });
    assert.equal(await hosts.in("h1", "ip neighbour show nud permanent; cat /run/h1/log /run/h2/log"), "");
  });
}
