// SPDX-License-Identifier: GPL-2.0-or-later
import { network, port, WiredHosts } from "../../tests/support/network/wired_hosts.ts";
import { KernelGuest } from "../kernel_guest/guest.ts";
import type { Bench, BenchRow } from "./row.ts";
import { GROUPS, withPeersAndForwards } from "./support/firewall_load.ts";
import { percentile } from "./support/stall.ts";

const ROUNDS = 11;
const KINDS = ["plain", "named"] as const;

/** The cost of firewall rules on Debian's kernel. It is emulated, so only the ratios mean anything. */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0) {
    skip("traffic on Debian's kernel", "it needs root");
    return [];
  }
  await using guest = await KernelGuest.boot({ name: "switch", clockSlowdown: 4 });
  return await throughputRatios(await WiredHosts.on(guest));
};
export default bench;

/**
 * One TCP stream between guests on two hosts. Loading 1,000 rules takes long here, so each kind gets tables
 * of its own, which are woken in turn. Connections are tracked even while all are dormant.
 */
async function throughputRatios(hosts: WiredHosts): Promise<readonly BenchRow[]> {
  const lan = network("lan", { subnet: "10.77.0.0/24" });
  const plans = { plain: { networks: [lan], groups: GROUPS }, named: withPeersAndForwards(lan) };
  for (const n of [1, 2]) {
    for (const kind of KINDS) {
      await hosts.apply(n, { ...plans[kind], ports: [port(lan, n + 1, "a", "b")] });
      await hosts.sh(
        `sed '/^add chain /d; /^\\(delete \\)\\?table /s/virtxd/${kind}/' /run/h${n}/virtxd-network/rules.nft >>/run/${n}`,
      );
    }
    await hosts.stopAgent(n);
    await hosts.in(`h${n}`, `nft flush ruleset; nft -f /run/${n}`);
    await hosts.boot(n, lan, n + 1);
  }
  await hosts.in("g3", "iperf3 --server --daemon; until ss -ltn | grep -q :5201; do sleep 0.1; done");
  const speedWith = async (awake?: typeof KINDS[number]): Promise<number> => {
    const tables = KINDS.flatMap((kind) =>
      ["bridge", "inet"].map((family) =>
        `add table ${family} ${kind} { ${kind === awake ? "" : "flags dormant;"} }`
      )
    );
    const report = await hosts.sh(`for n in 1 2; do ip netns exec h$n nft '${tables.join("; ")}'; done
      ip netns exec g2 iperf3 --client 10.77.0.3 --bytes 30M --json`);
    return JSON.parse(report).end.sum_received.bits_per_second;
  };
  const rounds: Readonly<Record<"none" | "plain" | "named", number>>[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    rounds.push({
      none: await speedWith(),
      plain: await speedWith("plain"),
      named: await speedWith("named"),
    });
  }
  const row = (what: string, ratios: readonly number[], least?: number): BenchRow => {
    const value = percentile(ratios, 0.5);
    const name = `networks on Debian's kernel: throughput with ${what}`;
    return { name, value, unit: "×", ...least && { target: `≥ ${least} ×`, ok: value >= least } };
  };
  return [
    row("1,000 rules, against tracking alone", rounds.map(({ plain, none }) => plain / none)),
    row(
      "named peers and forwards, against plain rules",
      rounds.map(({ named, plain }) => named / plain),
      0.95,
    ),
  ];
}
