// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { BlockList } from "node:net";
import * as fc from "fast-check";
import { describedText, parseRule } from "../../../../lib/features/networks/cli/firewall_rules.ts";
import { ruleText } from "../../../../lib/features/networks/model/rules.ts";
import { PROTOCOLS } from "../../../../lib/features/networks/schema/rule_terms.ts";
import { cloudInitDocuments } from "../../../../lib/model/definition/cloud_init_documents.ts";
import { Subnet } from "../../../../lib/model/definition/subnet.ts";
import { judge } from "../../../../lib/features/networks/server/check.ts";
import { hostPlan } from "../../../../lib/features/networks/server/host_plan.ts";
import { EMPTY_PLAN, PlanSchema } from "../../../../lib/features/networks/server/plan.ts";
import { planSeed } from "../../../../lib/vm/guest/seed_plan.ts";
import { GroupName, NetworkSchema, RuleSchema } from "../../../../lib/features/networks/schema/networks.ts";
import { network } from "../../../support/network/wired_hosts.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";
import { contradiction, type NetworkRequest } from "../../../../lib/features/networks/model/settings.ts";

const SEEDED = { seed: 1, numRuns: 200 };
const MAC = "52:54:00:00:00:01";

Deno.test("subnets agree with node:net, and read what they print", async () => {
  await fc.assert(
    fc.property(fc.ipV4(), fc.nat(32), fc.ipV4(), (base, prefix, address) => {
      const list = new BlockList(), subnet = new Subnet(`${base}/${prefix}`), index = subnet.indexOf(address);
      list.addSubnet(base, prefix);
      assert.equal(
        index === undefined ? undefined : subnet.at(index),
        list.check(address) ? address : undefined,
      );
    }),
    SEEDED,
  );
  await fc.assert(
    fc.property(fc.ipV6(), fc.nat(65_535), (base, index) => {
      const subnet = new Subnet(`${base}/64`);
      assert.ok(Subnet.parse(`${subnet}`)?.isExact);
      assert.equal(subnet.indexOf(subnet.at(index)), index);
    }),
    SEEDED,
  );
});

Deno.test("a rule reads back as it is printed", async () => {
  const ports = fc.array(fc.integer({ min: 1, max: 65_535 }), { minLength: 1 });
  await fc.assert(
    fc.property(ports, fc.oneof(fc.ipV4(), fc.ipV6()), (ports, remote) => {
      const text = `udp:${ports}@${remote}`;
      assert.equal(ruleText(RuleSchema.parse(parseRule("in", ` ${text.toUpperCase()}`))), text);
    }),
    SEEDED,
  );
  for (
    const text of ["", "80", "tcp:", "tcp:0", "tcp:9-8", "tcp:65536", "tcp:1,,2", "any@", "any@10.0.0.1/8"]
  ) {
    assert.throws(() => RuleSchema.parse(parseRule("in", text)), Error, text);
  }
});

Deno.test("actions, named peers and descriptions read back as they are printed", async () => {
  const parts = fc.tuple(
    fc.constantFrom("", "log:", "drop:", "reject:"),
    fc.constantFrom(...PROTOCOLS, "tcp:1,5-9"),
    fc.constantFrom("", "@network:lan", "@group:web", "@set:office", "@tag:Owner=Zoë, a@b#1", "@tag:a="),
    fc.constantFrom("", " #", " # For @admins # only"),
  );
  await fc.assert(
    fc.property(parts, (parts) => {
      const rule = parseRule("in", parts.join(""));
      RuleSchema.parse(rule);
      assert.equal(describedText(rule), parts.join(""));
    }),
    SEEDED,
  );
  assert.deepEqual(["any@lan", "any@role=Web"].map((text) => parseRule("in", text).remote), [
    "network:lan",
    "tag:role=Web",
  ]);
  for (const text of ["drop", "deny:any", "any@group:", "any@set:a b", "any@tag:role", "any@vm:a"]) {
    assert.throws(() => RuleSchema.parse(parseRule("in", text)), Error, text);
  }
});

Deno.test("no text with syntax in it gets into a plan", async () => {
  const lan = network("lan");
  await fc.assert(
    fc.property(fc.constantFrom(..."\n\r\t\0 ;,\"'{}#$*\\%"), fc.nat(12), (mark, at) => {
      const spoilt = (text: string): string => text.slice(0, at) + mark + text.slice(at);
      const [name, v4, v6] = [spoilt("lan"), spoilt("10.0.0.0/8"), spoilt("fd00::1")];
      for (
        const part of [
          { name },
          { uplink: name },
          { subnet: v4 },
          { subnet6: v6 },
          { dns: [v6] },
          { reach: [v4] },
        ]
      ) {
        assert.ok(!NetworkSchema.safeParse({ ...lan, ...part }).success, JSON.stringify(part));
      }
      for (const part of [{ remote: v4 }, { remote: v6 }, { ports: [spoilt("80")] }]) {
        assert.ok(!RuleSchema.safeParse({ direction: "in", protocol: "tcp", ...part }).success);
      }
    }),
    SEEDED,
  );
  // Whatever virsh has named a VM or its groups, the agent accepts the plan.
  await fc.assert(
    fc.property(fc.string({ unit: "binary", maxLength: 99 }), (text) => {
      PlanSchema.parse(hostPlan({
        ...EMPTY_PLAN,
        networks: [lan],
        firewalls: [],
        tenants: [{
          uuid: "a",
          custom: [],
          isNew: false,
          nics: [{ network: "lan", mac: MAC, firewall: [text] }],
        }],
        claimsOf: () => [{ index: 2, mac: MAC, vm: "a" }],
        vmOf: () => ({ name: text, custom: [] }),
        setOf: () => undefined,
        allNetworks: [lan],
        forwards: [],
      }));
    }),
    SEEDED,
  );
});

Deno.test("settings that do not go together are named", () => {
  const bridge = { driver: "bridge", uplink: "br0" } as const, subnet = "10.1.0.0/24";
  const cases: readonly [NetworkRequest, RegExp][] = [
    [{}, /^$/],
    [{ ...bridge, subnet, subnet6: "fd01::/64", gateways: ["10.1.0.254", "fe80::1"] }, /^$/],
    [{ driver: "vlan", vlan: 2 }, /needs an uplink/],
    [{ ...bridge, vlan: 2 }, /VLAN ID/],
    [{ ...bridge, nat: true }, /only an overlay/],
    [{ ...bridge, subnet, gateways: ["10.2.0.1"] }, /not in its subnets/],
    [{ subnet: "10.0.0.0/8" }, /from \/16 to \/29/],
    [{ subnet: "127.1.0.0/24" }, /reserved/],
    [{ subnet6: "fd00::/48" }, /IPv6 \/64/],
    [{ subnet, range: "10.1.0.9-10.1.0.255" }, /FIRST-LAST/],
  ];
  for (const [request, why] of cases) assert.match(contradiction(network("lan", request)) ?? "", why);
});

Deno.test("a check blames the one host that the others do not reach", () => {
  const heard = new Map(Object.entries<Record<string, number>>({ a: { b: 1_500 }, b: { a: 1_500 }, c: {} }));
  const { findings, isolated } = judge(network("dmz", { driver: "vlan", vlan: 20 }), heard, String);
  assert.deepEqual([isolated, findings.map(({ from, to }) => from + to)], [["c"], ["ac", "bc", "ca", "cb"]]);
  for (const { message } of findings) assert.match(message, /VLAN 20 is missing on the switch port of c$/);
});

Deno.test("cloud-init gets static addresses where there is no DHCP", () => {
  const other = "52:54:00:00:00:02", addresses = ["10.1.0.5/24", "fd01::5/64"];
  const nets = [MAC, other].map((mac) => ({ name: "vtx.lan", nettype: 1, model: 0, mac } as const));
  const documents = cloudInitDocuments("a", { ...SMALL_VMDEF, nets, cloud_init: { user: "me" } }, "a", [
    { mac: MAC, addresses, hasDhcp: false, gateways: ["10.1.0.1"], dns: ["10.1.0.2"], mtu: 1_500 },
    { mac: other, addresses, hasDhcp: true, gateways: [], dns: [], mtu: 1_450 },
  ]);
  const { eth0, eth1 } = JSON.parse(documents.get("ci-networkconfig") ?? "").ethernets;
  assert.deepEqual(eth0, {
    match: { macaddress: MAC },
    addresses,
    routes: [{ to: "0.0.0.0/0", via: "10.1.0.1" }],
    nameservers: { addresses: ["10.1.0.2"] },
    mtu: 1_500,
  });
  assert.deepEqual(
    [eth1.match, eth1.dhcp4, eth1.dhcp6, eth1.mtu],
    [{ macaddress: other }, true, true, 1_450],
  );
});

Deno.test("a guest is a new cloud-init instance only if it has no other way to learn a new address", async () => {
  const vm = crypto.randomUUID(), def = { ...SMALL_VMDEF, cloud_init: { user: "me" } };
  for (const hasDhcp of [false, true]) {
    const on = (
      address: string,
    ) => [{ mac: MAC, addresses: [address], hasDhcp, gateways: [], dns: [], mtu: 1_500 }];
    const { instance } = await planSeed(vm, def, undefined, [], undefined, on("10.1.0.5/24"));
    const isSame = async (address: string): Promise<boolean> =>
      (await planSeed(vm, def, instance, [], undefined, on(address))).instance?.id === instance?.id;
    assert.deepEqual([await isSame("10.1.0.5/24"), await isSame("10.1.0.6/24")], [true, hasDhcp]);
  }
});

Deno.test("reserved names are refused for groups and uplinks", () => {
  const issues = (name: string) => GroupName.safeParse(name).error?.issues.length ?? 0;
  assert.deepEqual(["none", "None", "nonesuch"].map(issues), [1, 1, 0]);
  const isUplink = (uplink: string) => NetworkSchema.safeParse({ ...network("lan", {}), uplink }).success;
  assert.deepEqual(["vtx.a", "vtu.a", "vtp.a", "vtx0"].filter(isUplink), ["vtx0"]);
});
