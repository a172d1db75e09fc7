// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { parseRule, ruleLists } from "../../../../lib/features/networks/cli/firewall_rules.ts";
import { isInAny } from "../../../../lib/features/networks/model/addresses.ts";
import { isLegacyRule } from "../../../../lib/features/networks/model/legacy_rules.ts";
import {
  actionOf,
  allRules,
  type Rule,
  servicesOverlap,
} from "../../../../lib/features/networks/model/rules.ts";
import { DIRECTIONS } from "../../../../lib/features/networks/schema/rule_terms.ts";
import { completed } from "../../../../lib/features/networks/server/agent/completed_plan.ts";
import { parsePacket, rejectionOf } from "../../../../lib/features/networks/server/agent/packets.ts";
import { EMPTY_PLAN, type Plan, PlanSchema } from "../../../../lib/features/networks/server/plan.ts";
import { encodePlan, PlanDecoder } from "../../../../lib/features/networks/server/plan_format.ts";
import { policyOf, remotesOf } from "../../../../lib/features/networks/server/policy.ts";
import { network, port } from "../../../support/network/wired_hosts.ts";

const SEEDED = { seed: 1, numRuns: 200 };

function allows(plan: Plan, packet: Rule): boolean {
  const { rules, otherwise } = policyOf(plan, plan.ports[0] ?? assert.fail(), packet.direction);
  const found = rules.find(({ rule }) =>
    servicesOverlap(rule, packet) && isInAny(packet.remote ?? "", remotesOf(plan, rule) ?? ["0.0.0.0/0"])
  );
  return (found ? actionOf(found.rule) : otherwise) === "allow";
}

Deno.test("what an agent of 0.3 reads of a plan allows nothing that the plan blocks", async () => {
  const lan = network("lan");
  const rule = fc.tuple(
    fc.constantFrom(...DIRECTIONS),
    fc.constantFrom("", "", "drop:", "reject:"),
    fc.constantFrom("any", "tcp", "tcp:80", "tcp:1-99", "gre"),
    fc.constantFrom("", "@10.0.0.0/8", "@set:known", "@set:lost"),
  ).map(([direction, ...parts]) => parseRule(direction, parts.join("")));
  const packets = DIRECTIONS.flatMap((direction) =>
    ["tcp:80@10.0.0.1", "tcp:22@10.0.0.2", "tcp:443@192.0.2.1", "gre@10.0.0.1"].map((text) =>
      parseRule(direction, text)
    )
  );
  await fc.assert(
    fc.property(fc.array(fc.array(rule, { maxLength: 3 }), { maxLength: 3 }), (lists) => {
      const groups = lists.map((rules, at) => ({ name: `g${at}`, ...ruleLists(rules) }));
      const ports = [port(lan, 2, ...groups.map(({ name }) => name))];
      const plan = { ...EMPTY_PLAN, networks: [lan], groups, ports, peers: { "set:known": ["10.0.0.1"] } };
      assert.deepEqual(new PlanDecoder().decode(encodePlan(plan)), plan);
      const legacy = PlanSchema.parse(JSON.parse(encodePlan(plan)));
      assert.ok(legacy.groups.flatMap(allRules).every(isLegacyRule));
      assert.deepEqual(packets.filter((packet) => allows(legacy, packet) && !allows(plan, packet)), []);
    }),
    SEEDED,
  );
});

Deno.test("a VM that a restarted host does not know yet stays with its peers", () => {
  const old = { ...EMPTY_PLAN, peers: { "tag:a=b": ["10.0.0.2", "10.0.0.3"] } };
  const partial = {
    ...EMPTY_PLAN,
    isPartial: true,
    peers: { "tag:a=b": [] },
    undecided: ["10.0.0.3", "10.0.0.4"],
  };
  assert.deepEqual(completed(partial, old, { links: [], routes: [] }).peers, { "tag:a=b": ["10.0.0.3"] });
});

Deno.test("any bytes can be rejected, and a rejection is never answered", async () => {
  let answered = 0;
  const start = fc.constantFrom(0x40, 0x45, 0x45, 0x4f, 0x60, 0);
  await fc.assert(
    fc.property(
      start,
      fc.constantFrom(1, 6, 17, 58),
      fc.uint8Array({ maxLength: 128, size: "max" }),
      (first, protocol, rest) => {
        const isV6 = first === 0x60;
        const bytes = Object.assign(Buffer.from(rest), {
          0: first,
          6: isV6 ? protocol : 0,
          7: 0,
          9: protocol,
        });
        const packet = parsePacket(bytes);
        const answer = packet && rejectionOf(packet);
        if (!answer) return;
        answered++;
        const reply = parsePacket(answer) ?? assert.fail();
        assert.deepEqual([reply.source, reply.destination, reply.payloadBytes], [
          packet.destination,
          packet.source,
          reply.payload.length,
        ]);
        assert.equal(rejectionOf(reply), undefined);
      },
    ),
    { ...SEEDED, numRuns: 1_000 },
  );
  assert.ok(answered > 50);
});
