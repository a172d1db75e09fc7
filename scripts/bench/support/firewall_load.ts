// SPDX-License-Identifier: GPL-2.0-or-later
/** The rules that the network benchmarks measure with. */
import type { Firewall } from "../../../lib/features/networks/schema/networks.ts";
import type { Plan } from "../../../lib/features/networks/server/plan.ts";
import { port } from "../../../tests/support/network/wired_hosts.ts";

/** 1,000 rules, of which only the last allows iperf3. */
export const GROUPS: readonly Firewall[] = ["a", "b"].map((name, group) => ({
  name,
  tags: [],
  rules: Array.from(
    { length: 500 },
    (_, n) => ({ direction: "in", protocol: "tcp", ports: [`${4_202 + 500 * group + n}`] }),
  ),
}));

/** The same with a named peer of 1,000 addresses in each rule, and 100 forwards to the receiver. */
export function withPeersAndForwards(lan: Plan["networks"][number]): Partial<Plan> {
  const remote = "tag:role=web";
  const target = { network: lan.name, vm: crypto.randomUUID(), index: 3, listen: "", target_port: 0 };
  return {
    networks: [{ ...lan, published: [[3, port(lan, 3).mac]] }],
    groups: GROUPS.map((group) => ({ ...group, rules: group.rules.map((rule) => ({ ...rule, remote })) })),
    peers: { [remote]: Array.from({ length: 1_000 }, (_, n) => `10.77.${n >> 7}.${2 * (n & 127)}`) },
    forwards: Array.from(
      { length: 100 },
      (_, n) => ({ ...target, name: `f${n}`, protocol: "tcp", ports: `${20_000 + n}` }),
    ),
  };
}
