// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { parseRule, ruleLists } from "../../../lib/features/networks/cli/firewall_rules.ts";
import type { PlannedForward } from "../../../lib/features/networks/server/plan.ts";
import { OpenSocket } from "./open_socket.ts";
import { paths } from "./paths.ts";
import { network, port, UUIDS, type WiredHosts } from "./wired_hosts.ts";

const CLIENT = "203.0.113.1";
const CLIENT6 = "2001:db8:1::fe";

function forward(protocol: "tcp" | "udp", number: number, index: number): PlannedForward {
  const ports = `${number}`;
  const name = `${protocol}-${ports}`;
  return { name, network: "lan", vm: UUIDS[0] ?? "", protocol, ports, index, target_port: 0, listen: "" };
}

/** g2 is on h1 and g3 on h2, on an overlay. g6 is on h1, on a bridge whose addresses virtxd does not know. */
export async function connectionSteps(t: Deno.TestContext, hosts: WiredHosts): Promise<void> {
  const lan = network("lan", { subnet: "10.77.0.0/24", subnet6: "fd77::/64" });
  const plain = network("plain", { driver: "bridge", uplink: "br0" });
  const open = (line: string): Promise<OpenSocket> => OpenSocket.open(hosts, line);
  /** The rules are those of g3 and g6. */
  const apply = async (
    forwards: readonly PlannedForward[],
    rules: readonly string[] = [],
    nat_addresses: readonly string[] = [],
  ): Promise<void> => {
    const parsed = rules.map((text) => parseRule(text.startsWith(">") ? "out" : "in", text.replace(">", "")));
    const names = rules.length > 0 ? ["own"] : [];
    const published = [...new Map(forwards.map(({ index }) => [index, port(lan, index).mac]))];
    const plan = {
      networks: [{ ...lan, published, nat_addresses }, plain],
      groups: names.map((name) => ({ name, ...ruleLists(parsed) })),
      forwards,
    };
    const ports = [
      [{ ...port(lan, 2), extraIndexes: [8] }, { ...port(plain, 6, ...names), index: undefined }],
      [port(lan, 3, ...names)],
    ];
    assert.deepEqual(await Promise.all(ports.map((ports, at) => hosts.apply(at + 1, { ...plan, ports }))), [
      {},
      {},
    ]);
  };
  const connect = async (server: string, client: string): Promise<readonly [OpenSocket, OpenSocket]> => {
    const ends = [await open(server), await open(client)] as const;
    await works(ends);
    return ends;
  };
  const found = async (n: number, step: "blocked" | "disconnect"): Promise<readonly string[]> =>
    (await hosts.connections(n, step)).items.map((one) => `${one.protocol}:${one.port} ${one.reason}`).sort();

  await hosts.in("sw", `ip address add ${CLIENT} dev lo; ip address add ${CLIENT6}/64 dev br0 nodad`);
  for (const n of [1, 2]) {
    await hosts.in(
      `h${n}`,
      `ip address add 2001:db8:1::${n}/64 dev br0 nodad; ip route add default via ${CLIENT6}`,
    );
  }
  await apply([]);
  for (const n of [1, 2]) {
    await hosts.boot(n, lan, n + 1);
    await hosts.in(`g${n + 1}`, "ip route replace default via fe80::1 dev eth0");
  }
  await hosts.boot(1, { ...plain, subnet: "198.18.0.0/24" }, 6);

  await t.step(
    "a group's first rules end a connection that was never tracked, whoever speaks first",
    async () => {
      const ends = await connect("g3 tcp 10.77.0.3 7100", "g2 tcp 10.77.0.2 40100 10.77.0.3 7100");
      const outbound = await connect("g2 tcp 10.77.0.2 7101", "g3 tcp 10.77.0.3 40101 10.77.0.2 7101");
      await apply([], ["any"]);
      for (const [server, client] of [ends, outbound]) await works([client, server]);
      await apply([], ["icmp"]);
      assert.deepEqual(await found(2, "disconnect"), ["tcp:7100 no inbound rule allows it"]);
      await isEnded(ends);
      await works(outbound);
    },
  );

  await t.step("a UDP forward's create, update and delete reach a sender with a fixed port", async () => {
    const local = await open("g2 udp :: 5000");
    const remote = await open("g3 udp :: 5000");
    const clients = [
      await open(`sw udp ${CLIENT6} 4000 2001:db8:1::1 5000`),
      await open(`sw udp ${CLIENT} 4000 198.18.0.1 5000`),
    ];
    for (const client of clients) await client.misses(local);
    for (const [index, target, former] of [[2, local], [3, remote, local], [2, local, remote]] as const) {
      await apply([forward("udp", 5000, index)]);
      await former?.speak();
      for (const client of clients) await works([target, client]);
    }
    await apply([]);
    await local.speak();
    for (const client of clients) await client.misses(local);
  });

  await t.step("one request ends what is no longer allowed, and nothing else", async () => {
    await hosts.in(
      "h1",
      `nft 'add table ip own; add chain ip own in { type nat hook prerouting priority -100; }
      add rule ip own in tcp dport 7005 dnat to 10.77.0.2'`,
    );
    const forwards = [forward("tcp", 7000, 3), forward("tcp", 7001, 3), forward("udp", 7002, 3)];
    await apply([...forwards, forward("tcp", 7003, 2)], ["any"]);
    const forwarded = (guest: string, protocol: string, number: number) =>
      connect(`${guest} ${protocol} 0.0.0.0 ${number}`, `sw ${protocol} ${CLIENT} 0 198.18.0.1 ${number}`);
    const kept = [await forwarded("g3", "tcp", 7000), await forwarded("g2", "tcp", 7005)];
    const steady = await forwarded("g3", "udp", 7002);
    const doomed = [
      steady,
      await forwarded("g3", "tcp", 7001),
      await forwarded("g2", "tcp", 7003),
      await connect("g2 tcp fd77::2 7004", "g3 tcp fd77::3 0 fd77::2 7004"),
    ];
    await apply(forwards, ["tcp:7000,7100", "udp", `drop:udp:7002@${CLIENT}`, ">drop:tcp:7004"]);
    const expected = [
      "tcp:7001 no inbound rule allows it",
      "tcp:7004 outbound rule drop:tcp:7004 of group own",
      `udp:7002 inbound rule drop:udp:7002@${CLIENT} of group own`,
    ];
    assert.deepEqual(await found(2, "blocked"), expected);
    for (const ends of doomed) await works(ends);
    assert.deepEqual(await found(2, "disconnect"), expected);
    await hosts.stopAgent(1);
    await hosts.startAgent(1);
    assert.deepEqual(await found(1, "disconnect"), ["tcp:7003 port forward tcp-7003 no longer leads there"]);
    for (const ends of doomed) await isEnded(ends);
    for (const ends of kept) await works(ends);
    assert.deepEqual(await found(2, "blocked"), []);
    await apply(forwards, ["any"]);
    await works(steady);
  });

  await t.step("the rules themselves decide where virtxd does not know the addresses", async () => {
    const inbound = (number: number) =>
      connect(`g6 tcp 0.0.0.0 ${number}`, `sw tcp 0.0.0.0 0 198.18.0.6 ${number}`);
    const kept = [
      await inbound(7010),
      await connect("sw tcp 0.0.0.0 7012", "g6 tcp 0.0.0.0 0 198.18.0.254 7012"),
    ];
    const [server, client] = await inbound(7011);
    await apply([], ["tcp:7010"]);
    assert.equal((await hosts.connections(1, "disconnect")).unattributed, 3);
    await server.speak();
    await client.misses(server);
    for (const ends of kept) await works(ends);
  });

  await t.step("a NAT address applies on the host that has it, also to a steady sender", async () => {
    await hosts.in("sw", "ip address add 2001:db8:2::1 dev lo");
    const server = await open(`sw udp ${CLIENT} 7020`);
    const pairs = [
      [server, await open(`g2 udp 0.0.0.0 4020 ${CLIENT} 7020`)],
      [await open("sw udp 2001:db8:2::1 7020"), await open("g2 udp :: 4021 2001:db8:2::1 7020")],
      [server, await open(`g3 udp 0.0.0.0 4020 ${CLIENT} 7020`)],
    ] as const;
    const sources = async (): Promise<string> => {
      const seen = [];
      for (const ends of pairs) seen.push(await works(ends));
      return seen.join(" ");
    };
    const usual = "198.18.0.1 2001:db8:1::1 198.18.0.2";
    assert.equal(await sources(), usual);
    await hosts.in(
      "h1",
      "ip address add 198.18.0.77/24 dev br0; ip address add 2001:db8:1::77/64 dev br0 nodad preferred_lft 0",
    );
    await apply([forward("udp", 4020, 3)], [], ["198.18.0.64/26", "2001:db8:1::77"]);
    assert.equal(await sources(), "198.18.0.77 2001:db8:1::77 198.18.0.2");
    await apply([]);
    assert.equal(await sources(), usual);
  });

  await t.step("anti-spoofing allows a NIC's extra addresses, and no others", async () => {
    await hosts.in(
      "g2",
      "for n in 8 9; do ip address add 10.77.0.$n/24 dev eth0; ip address add fd77::$n/64 dev eth0 nodad; done",
    );
    await paths(hosts, "g3 10.77.0.8 80", "g3 fd77::8 80", "g3 10.77.0.2 80", "g3 fd77::2 80");
    await paths(hosts, "!g3 10.77.0.9 80", "!g3 fd77::9 80");
    assert.equal(await hosts.sh("cat /run/h1/log /run/h2/log"), "");
  });
}

/** Returns the client's address as the server sees it. */
async function works([server, client]: readonly [OpenSocket, OpenSocket]): Promise<string> {
  const source = await client.reaches(server);
  await server.reaches(client);
  return source;
}

/** The server goes first: its packet must not revive the connection. */
async function isEnded([server, client]: readonly [OpenSocket, OpenSocket]): Promise<void> {
  await server.misses(client);
  await client.misses(server);
}
