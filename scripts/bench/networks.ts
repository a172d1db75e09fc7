// SPDX-License-Identifier: GPL-2.0-or-later
import { dnsmasqConfig } from "../../lib/features/networks/server/agent/dnsmasq.ts";
import { floodCommands } from "../../lib/features/networks/server/agent/devices.ts";
import { ruleset } from "../../lib/features/networks/server/agent/ruleset.ts";
import { hostPlan } from "../../lib/features/networks/server/host_plan.ts";
import { PlanSchema } from "../../lib/features/networks/server/plan.ts";
import type { Firewall } from "../../lib/features/networks/schema/networks.ts";
import { TestLab } from "../../tests/lab/support/test_lab.ts";
import { CREATE, Desk } from "../../tests/long/support/desk.ts";
import { setUpForNetworks } from "../../tests/long/support/network_lab.ts";
import { network, port, privateMachine, WiredHosts } from "../../tests/support/network/wired_hosts.ts";
import { atMost, atMostTimes, type Bench, type BenchRow } from "./row.ts";
import { percentile } from "./support/stall.ts";

const ROUNDS = 9, HOSTS = 100, NICS = 10_000;
/** Short transfers in turn see the same machine, so their ratios are steadier than their speeds. */
const TRANSFERS = 41;

/** The least that any stateful firewall does. */
const TRACK = `track() {
    nft "add table $1 t; add chain $1 t c { type filter hook forward priority 0; }
      add rule $1 t c ct state established accept"
  }
  track bridge || { track inet; ip link set vtx.lan type bridge nf_call_iptables 1; }`;

/** 1,000 rules, of which only the last allows iperf3. */
const GROUPS: readonly Firewall[] = ["a", "b"].map((name, group) => ({
  name,
  tags: [],
  rules: Array.from(
    { length: 500 },
    (_, n) => ({ direction: "in", protocol: "tcp", ports: [`${4_202 + 500 * group + n}`] }),
  ),
}));

/** Managed networks, against the same devices made by hand. */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() === 0) return [computation(), ...await throughput(), ...await delays()];
  skip("traffic on managed networks", "namespaces need root");
  return [computation()];
};
export default bench;

function computation(): BenchRow {
  const claims = Array.from({ length: NICS }, (_, n) => (
    { index: n + 2, vm: `vm${n}`, mac: `52:54:00:00${`${n}`.padStart(4, "0").replace(/../g, ":$&")}` }
  ));
  const began = performance.now();
  const plan = PlanSchema.parse(JSON.parse(JSON.stringify(hostPlan({
    self: "0",
    hosts: Object.fromEntries(Array.from({ length: HOSTS }, (_, n) => [n, `198.18.0.${n + 1}`])),
    isPartial: false,
    networks: [network("lan", { subnet: "10.77.0.0/16" })],
    firewalls: GROUPS,
    tenants: claims.slice(0, NICS / HOSTS).map(({ vm, mac }) => (
      { uuid: vm, custom: [], isNew: false, nics: [{ network: "lan", mac, firewall: ["a", "b"] }] }
    )),
    claimsOf: () => claims,
    nameOf: String,
  }))));
  ruleset(plan, [], "bridge", true);
  floodCommands("vtu.lan", plan, []);
  for (const one of plan.networks) dnsmasqConfig(one, plan.ports, false);
  return atMost(
    "networks: a host's configuration, 100 hosts and 10,000 NICs",
    performance.now() - began,
    "ms",
    1_000,
  );
}

/** One TCP stream between guests on two hosts. Each kind has its own hosts, and they take turns. */
async function throughput(): Promise<readonly BenchRow[]> {
  await using held = new AsyncDisposableStack();
  const lan = network("lan", { subnet: "10.77.0.0/24" }), kinds: (() => Promise<number>)[] = [];
  for (const groups of ["untracked", [], ["a", "b"], "tracked"]) {
    const hosts = await WiredHosts.on(held.use(await privateMachine()));
    for (const n of [1, 2]) {
      if (Array.isArray(groups)) {
        await hosts.apply(n, { networks: [lan], groups: GROUPS, ports: [port(lan, n + 1, ...groups)] });
      } else {
        await hosts.in(
          `h${n}`,
          `ip link add vtx.lan up type bridge
          ip link add vx up mtu 1450 master vtx.lan type vxlan id 7 local 198.18.0.${n} dstport 4789
          bridge fdb append 00:00:00:00:00:00 dev vx dst 198.18.0.${3 - n}
          ${groups === "tracked" ? TRACK : ""}`,
        );
      }
      await hosts.stopAgent(n);
      await hosts.boot(n, lan, n + 1);
    }
    await hosts.in("g3", "iperf3 --server --daemon; until ss -ltn | grep -q :5201; do sleep 0.1; done");
    kinds.push(async () =>
      JSON.parse(await hosts.in("g2", "iperf3 --client 10.77.0.3 --bytes 200M --affinity 0,0 --json")).end
        .sum_received.bits_per_second / 1e9
    );
  }
  const [bare = [], plain = [], filtered = [], tracked = []] = await inTurns(kinds, TRANSFERS);
  return ([
    ["", plain, "devices made by hand", bare, 0.95],
    [" with 1,000 rules", filtered, "devices made by hand", bare, 0.9],
    [" with 1,000 rules, against one", filtered, "one stateful rule made by hand", tracked, 0.9],
  ] as const).map(([what, values, comparedTo, others, least]) => {
    const ratio = median(values.map((value, at) => value / (others[at] ?? NaN)));
    return {
      name: `networks: overlay throughput${what}`,
      value: median(values),
      unit: "Gbit/s",
      comparedTo,
      comparedValue: median(others),
      ratio,
      target: `≥ ${least} ×`,
      ok: ratio >= least,
    };
  });
}

async function delays(): Promise<readonly BenchRow[]> {
  await using lab = await TestLab.up({ hosts: 2, bare: true });
  await setUpForNetworks(lab);
  const desk = new Desk(lab.host(1));
  await desk.must(`virtx network create lan; virtx firewall create web
    for n in 1 2; do ${CREATE} on$n --host virt$n --net lan,firewall=web; done
    ${CREATE} plain --host virt1 --net bridge=br0`);
  const timed = async (line: string, after: () => Promise<unknown>): Promise<number> => {
    const ns = await desk.must(`began=$(date +%s%N); ${line} >&2; echo $(($(date +%s%N) - began))`);
    await after();
    return Number(ns) / 1e6;
  };
  let rule = 1_000;
  const isInForce = (): Promise<unknown> =>
    Promise.all(lab.lab.hosts.map((host) => new Desk(host).must(`nft list ruleset | grep 'dport ${rule}'`)));
  const [managed = 0, plain = 0, change = 0] = (await inTurns([
    ...["on1", "plain"].map((vm) => () =>
      timed(`virtx vm start ${vm}`, () => desk.must(`virtx vm kill ${vm} --yes`))
    ),
    () => timed(`virtx firewall update web --in tcp:${++rule}`, isInForce),
  ], ROUNDS)).map(median);
  return [
    atMost("networks: a change is in force on all hosts", change, "ms", 2_000),
    atMostTimes(1.15, "networks: vm start", "ms", managed, "on a plain bridge", plain),
  ];
}

async function inTurns(
  tasks: readonly (() => Promise<number>)[],
  rounds: number,
): Promise<readonly number[][]> {
  const series = tasks.map((task) => ({ task, values: [] as number[] }));
  for (let round = 0; round < rounds; round++) {
    for (const { task, values } of series) values.push(await task());
  }
  return series.map(({ values }) => values);
}

function median(values: readonly number[]): number {
  return percentile(values, 0.5);
}
