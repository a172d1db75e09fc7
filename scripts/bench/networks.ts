// SPDX-License-Identifier: GPL-2.0-or-later
import { dnsmasqConfig } from "../../lib/features/networks/server/agent/dnsmasq.ts";
import { floodCommands } from "../../lib/features/networks/server/agent/devices.ts";
import { ruleset } from "../../lib/features/networks/server/agent/ruleset.ts";
import { hostPlan } from "../../lib/features/networks/server/host_plan.ts";
import { type Plan, PlanSchema } from "../../lib/features/networks/server/plan.ts";
import { TestLab } from "../../tests/lab/support/test_lab.ts";
import { CREATE, Desk } from "../../tests/long/support/desk.ts";
import { setUpForNetworks } from "../../tests/long/support/network_lab.ts";
import { network, port, privateMachine, WiredHosts } from "../../tests/support/network/wired_hosts.ts";
import { atMost, atMostTimes, type Bench, type BenchRow } from "./row.ts";
import { GROUPS, withPeersAndForwards } from "./support/firewall_load.ts";
import { percentile } from "./support/stall.ts";
import { delay } from "../../lib/std/delay.ts";

const ROUNDS = 9, HOSTS = 100, NICS = 10_000;
/** Short transfers in turn see the same machine, so their ratios are steadier than their speeds. */
const TRANSFERS = 41;
const REST_MS = 60_000;

/** The least that any stateful firewall does. */
const TRACK = `track() {
    nft "add table $1 t; add chain $1 t c { type filter hook forward priority 0; }
      add rule $1 t c ct state established accept"
  }
  track bridge || { track inet; ip link set vtx.lan type bridge nf_call_iptables 1; }`;

/** Managed networks, against the same devices made by hand. */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() === 0) {
    return [computation(), ...await agentCost(), ...await throughput(), ...await delays()];
  }
  skip("traffic on managed networks", "namespaces need root");
  return [computation()];
};
export default bench;

function computation(): BenchRow {
  const claims = Array.from({ length: NICS }, (_, n) => (
    { index: n + 2, vm: `vm${n}`, mac: `52:54:00:00${`${n}`.padStart(4, "0").replace(/../g, ":$&")}` }
  ));
  const networks = [network("lan", { subnet: "10.77.0.0/16" })];
  const began = performance.now();
  const plan = PlanSchema.parse(JSON.parse(JSON.stringify(hostPlan({
    self: "0",
    hosts: Object.fromEntries(Array.from({ length: HOSTS }, (_, n) => [n, `198.18.0.${n + 1}`])),
    isPartial: false,
    networks,
    allNetworks: networks,
    forwards: [],
    setOf: () => undefined,
    firewalls: GROUPS,
    tenants: claims.slice(0, NICS / HOSTS).map(({ vm, mac }) => (
      { uuid: vm, custom: [], isNew: false, nics: [{ network: "lan", mac, firewall: ["a", "b"] }] }
    )),
    claimsOf: () => claims,
    vmOf: (name) => ({ name, custom: [{ name: "role", value: "web" }] }),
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

/** The CPU time of two agents and their tools, with 5 and with 200 overlays. One overlay has a guest. */
async function agentCost(): Promise<readonly BenchRow[]> {
  await using machine = await privateMachine();
  const hosts = await WiredHosts.on(machine);
  const overlay = (at: number): Plan["networks"][number] =>
    network(`n${at}`, { subnet: `10.100.${at}.0/24` });
  const first = overlay(0);
  const sites = [5, 200].map((count, at) => (
    { n: at + 1, rule: 1, networks: [first, ...Array.from({ length: count - 1 }, (_, n) => overlay(n + 1))] }
  ));
  type Site = typeof sites[number];
  const apply = ({ n, rule, networks }: Site, ...more: Site["networks"]): Promise<unknown> =>
    hosts.apply(n, {
      networks: [...networks, ...more],
      groups: [{ name: "a", rules: [{ direction: "in", protocol: "tcp", ports: [`${rule}`] }] }],
      ports: [port(first, n + 1, "a")],
    });
  const cpuMs = async (n: number, work: () => Promise<unknown>): Promise<number> => {
    const read = async (): Promise<number> =>
      10 * Number(await hosts.sh(`awk '{ print $14 + $15 + $16 + $17 }' /proc/$(cat /run/h${n}/pid)/stat`));
    const before = await read();
    await work();
    return await read() - before;
  };
  for (const site of sites) await apply(site);
  // Each sample is several changes, since the kernel counts in steps of 10 ms.
  const perChange = async (
    what: string,
    change: (site: Site, at: number) => Promise<unknown>,
  ): Promise<BenchRow> => {
    const sample = (site: Site) => async (): Promise<number> =>
      await cpuMs(site.n, async () => {
        for (let at = 0; at < 4; at++) await change(site, at);
      }) / 4;
    const [few = 0, many = 0] = (await inTurns(sites.map(sample), ROUNDS)).map(median);
    return atMostTimes(2, `networks: agent CPU per ${what}, 200 overlays`, "ms", many, "5 overlays", few);
  };
  const changes = [
    await perChange("changed rule", (site) => apply({ ...site, rule: ++site.rule })),
    await perChange(
      "created or deleted network",
      (site, at) => apply(site, ...at % 2 === 0 ? [overlay(250)] : []),
    ),
  ];
  const percentInAMinute = async (): Promise<number> => 100 * await cpuMs(2, () => delay(REST_MS)) / REST_MS;
  const unit = "% of a core";
  return [
    ...changes,
    // V8 collects the garbage of the changes in that time.
    { name: "networks: agent in the minute after the changes", value: await percentInAMinute(), unit },
    atMost("networks: agent at rest, 200 overlays", await percentInAMinute(), unit, 1),
  ];
}

/** One TCP stream between guests on two hosts. Each kind has its own hosts, and they take turns. */
async function throughput(): Promise<readonly BenchRow[]> {
  await using held = new AsyncDisposableStack();
  const lan = network("lan", { subnet: "10.77.0.0/24" }), kinds: (() => Promise<number>)[] = [];
  for (const groups of ["untracked", [], ["a", "b"], "tracked", "named"]) {
    const hosts = await WiredHosts.on(held.use(await privateMachine()));
    for (const n of [1, 2]) {
      if (Array.isArray(groups)) {
        await hosts.apply(n, { networks: [lan], groups: GROUPS, ports: [port(lan, n + 1, ...groups)] });
      } else if (groups === "named") {
        await hosts.apply(n, { ...withPeersAndForwards(lan), ports: [port(lan, n + 1, "a", "b")] });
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
  const [bare = [], plain = [], filtered = [], tracked = [], named = []] = await inTurns(kinds, TRANSFERS);
  return ([
    ["", plain, "devices made by hand", bare, 0.95],
    [" with 1,000 rules", filtered, "devices made by hand", bare, 0.9],
    [" with 1,000 rules, against one", filtered, "one stateful rule made by hand", tracked, 0.9],
    [" with named peers and forwards", named, "1,000 plain rules", filtered, 0.95],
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
