// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { parseRule } from "../../../../lib/features/networks/cli/firewall_rules.ts";
import { isInAny } from "../../../../lib/features/networks/model/addresses.ts";
import { openedServices } from "../../../../lib/features/networks/model/filter_comparison.ts";
import { portsOverlap } from "../../../../lib/features/networks/model/rules.ts";
import { FirewallSchema, type Network } from "../../../../lib/features/networks/schema/networks.ts";
import type { Filter } from "../../../../lib/features/networks/schema/protection.ts";
import {
  type FirewallObjects,
  protectionOf,
  weakenings,
} from "../../../../lib/features/networks/server/protection.ts";
import { NetModel, NetType } from "../../../../lib/model/enums.ts";
import type { Vmdef } from "../../../../lib/model/vm.ts";
import { network } from "../../../support/network/wired_hosts.ts";
import { seededRandom } from "../../../support/virtual_time.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

/** A cluster with one network, one address set, and at most one group. */
interface Cluster {
  /** Separated by spaces. Outbound ones begin with ">". */
  readonly rules?: string;
  readonly group?: string;
  readonly tags?: readonly string[];
  readonly network?: Partial<Network>;
  readonly office?: readonly string[];
  readonly bridge?: string;
}

function setUp({ rules, group = "db", tags = ["role=db"], ...more }: Cluster): [Vmdef, FirewallObjects] {
  const lan = { ...network("lan"), ...more.network };
  const all = rules?.split(" ").map((text) =>
    parseRule(text[0] === ">" ? "out" : "in", text.replace(">", ""))
  );
  const lists = { rules: all?.filter(({ action }) => !action), deny: all?.filter(({ action }) => action) };
  const name = more.bridge ?? `vtx.${lan.name}`;
  const nets = [{ name, nettype: NetType.bridge, model: NetModel.virtio, mac: "52:54:00:00:00:01" }];
  return [
    { ...SMALL_VMDEF, nets, custom: [{ name: "role", value: "db" }] },
    {
      networks: new Map([[lan.name, lan]]),
      groups: new Map(all && [[group, FirewallSchema.parse({ name: group, tags, ...lists })]]),
      sets: new Map(more.office && [["office", { name: "office", addresses: more.office }]]),
    },
  ];
}

function compare(source: Cluster, target: Cluster): string {
  const all = weakenings(JSON.parse(JSON.stringify(protectionOf(...setUp(source)))), ...setUp(target));
  for (const { macs } of all) assert.deepEqual(macs, ["52:54:00:00:00:01"]);
  return all.map(({ text }) => text).join("; ");
}

const MANY = Array.from({ length: 1_001 }, (_, n) => `10.1.${n >> 8}.${n & 255}`);

Deno.test("protection: each way in which another cluster lets more through is named", () => {
  const ssh = { rules: "tcp:22" };
  const office = { rules: "tcp:22@set:office" };
  const cases: readonly [Cluster, Cluster, RegExp][] = [
    [ssh, {}, /NIC 52:54:00:00:00:01 on lan is weaker: no group filters it, instead of db$/],
    [ssh, { ...ssh, tags: [] }, /no group/],
    [{ ...ssh, tags: [], network: { firewall: "db" } }, { ...ssh, tags: [] }, /no group/],
    [ssh, { ...ssh, bridge: "br0" }, /on br0 is weaker: no group/],
    [ssh, { rules: "tcp:20-25 icmp" }, /inbound traffic \(tcp:20-21, tcp:23-25, icmp\)$/],
    [{ rules: "tcp:22@10.0.0.0/9" }, { rules: "tcp:22@10.0.0.0/8" }, /\(tcp:22\)/],
    [{ rules: "tcp:22@0.0.0.0/0" }, ssh, /\(tcp:22\)/],
    [
      { rules: "tcp drop:tcp:25@tag:a=b" },
      { rules: "tcp", group: "all" },
      /\(tcp:25\), and it lacks group db/,
    ],
    [{ rules: "tcp:22 >udp:53" }, ssh, /outbound traffic \(any\)/],
    [{ ...office, office: ["10.0.0.1"] }, { ...office, office: ["10.0.0.0/30"] }, /\(tcp:22\)/],
    [{ ...office, office: MANY }, { ...office, office: [...MANY, "10.2.0.1"] }, /\(tcp:22\)/],
    [{}, { network: { guard: false } }, /no guard/],
    [{ network: { nat: false } }, {}, /not isolated/],
    [{}, { network: { routed: ["ipv6"] } }, /from outside/],
    [{}, { network: { reach: ["10.0.0.0/8"] } }, /private ranges/],
  ];
  for (const [source, target, expected] of cases) assert.match(compare(source, target), expected);
  const [unreadable] = weakenings([{ mac: 1 }], ...setUp({}));
  assert.match(unreadable?.text ?? "", /cannot be read/);
  assert.deepEqual(unreadable?.macs, ["52:54:00:00:00:01"]);
});

Deno.test("protection: equal or stricter rules pass, however they are named and written", () => {
  const cases: readonly [Cluster, Cluster][] = [
    [{}, { rules: "tcp:22" }],
    [{}, { bridge: "br0" }],
    [{ rules: "tcp:22 tcp:23" }, { rules: "log:tcp:22-23", group: "other" }],
    [{ rules: "tcp@10.0.0.0/9 tcp@10.128.0.0/9" }, { rules: "tcp@set:office", office: ["10.0.0.0/8"] }],
    [{ rules: "tcp drop:tcp:25" }, { rules: "tcp reject:tcp:20-30" }],
    [{ rules: "tcp@network:lan" }, { rules: "tcp@network:dr", network: { name: "dr" } }],
    [{ rules: "tcp@set:office", office: MANY }, { rules: "tcp:1@set:office", office: MANY.toReversed() }],
  ];
  for (const [source, target] of cases) assert.equal(compare(source, target), "", source.rules);
});

Deno.test("protection: rules that are too large to send only pass if they are the same", () => {
  const rules = Array.from({ length: 30 }, (_, n) => `tcp:${n + 1}@set:office`).join(" ");
  const large = { rules, office: MANY.slice(1) };
  assert.ok(JSON.stringify(protectionOf(...setUp(large))).length < 1_000);
  assert.equal(compare(large, large), "");
  assert.match(compare(large, { ...large, rules: `${rules} udp` }), /too many to compare/);
});

Deno.test("protection: the comparison of random filters agrees with trying every packet", () => {
  const random = seededRandom(1);
  const pick = <T>(...choices: T[]): T => choices[Math.floor(random() * choices.length)] as T;
  const anyFilter = (): Filter => ({
    otherwise: pick("allow", "drop", "drop"),
    rules: Array.from({ length: pick(0, 1, 2, 4) }, () => ({
      ...pick<Filter["rules"][number]>(
        { protocol: "any" },
        { protocol: "tcp", ports: pick([], ["1"], ["1-2"]) },
      ),
      action: pick(undefined, "drop" as const),
      peers: pick(
        undefined,
        [],
        ["10.0.0.0/31"],
        ["10.0.0.0"],
        ["10.0.0.1"],
        ["::/0"],
        ["tag:a="],
        ["tag:b="],
      ),
    })),
  });
  const packets = ["1", "2", "3", undefined].flatMap((port) =>
    ["10.0.0.0", "10.0.0.1", "10.0.0.2", "fd00::1"].flatMap((address) =>
      [[], ["tag:a="], ["tag:b="], ["tag:a=", "tag:b="]].map((tags) => ({ port, address, tags }))
    )
  );
  const passes = ({ rules, otherwise }: Filter, { port, address, tags }: typeof packets[number]): boolean => {
    const matching = rules.filter(({ protocol, ports = [], peers }) =>
      (protocol === "any" || port && ports.every((range) => portsOverlap(range, port))) &&
      (peers?.some((peer) => peer.startsWith("tag") ? tags.includes(peer) : isInAny(address, [peer])) ?? true)
    );
    return matching.length === 0 ? otherwise === "allow" : matching.every(({ action }) => !action);
  };
  for (let round = 0; round < 400; round++) {
    const old = anyFilter();
    const next = anyFilter();
    const isWeaker = packets.some((packet) => passes(next, packet) && !passes(old, packet));
    assert.equal(openedServices(old, next)?.length !== 0, isWeaker, JSON.stringify({ old, next }));
  }
});
