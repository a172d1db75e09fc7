// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { parseRule, ruleLists } from "../../../../lib/features/networks/cli/firewall_rules.ts";
import { DIRECTIONS } from "../../../../lib/features/networks/schema/rule_terms.ts";
import { completed } from "../../../../lib/features/networks/server/agent/completed_plan.ts";
import { parsePacket, rejectionOf } from "../../../../lib/features/networks/server/agent/packets.ts";
import { EMPTY_PLAN, PlanSchema } from "../../../../lib/features/networks/server/plan.ts";
import { encodePlan, PlanDecoder } from "../../../../lib/features/networks/server/plan_format.ts";
import { network, port } from "../../../support/network/wired_hosts.ts";

const SEEDED = { seed: 1, numRuns: 200 };

Deno.test("a plan is read whole, in each shape in which it may be stored", async () => {
  const lan = network("lan");
  const rule = fc.tuple(
    fc.constantFrom(...DIRECTIONS),
    fc.constantFrom("", "", "drop:", "reject:"),
    fc.constantFrom("any", "tcp", "tcp:80", "tcp:1-99", "gre"),
    fc.constantFrom("", "@10.0.0.0/8", "@set:known", "@set:lost"),
  ).map(([direction, ...parts]) => parseRule(direction, parts.join("")));
  await fc.assert(
    fc.property(fc.array(fc.array(rule, { maxLength: 3 }), { maxLength: 3 }), (lists) => {
      const groups = lists.map((rules, at) => ({ name: `g${at}`, ...ruleLists(rules) }));
      const ports = [port(lan, 2, ...groups.map(({ name }) => name))];
      const plan = { ...EMPTY_PLAN, networks: [lan], groups, ports, peers: { "set:known": ["10.0.0.1"] } };
      const merged = {
        ...plan,
        groups: [{ name: "merged-0", rules: [] }],
        ports: [port(lan, 2, "merged-0")],
      };
      const stored = [plan, { ...merged, exact: { groups, ports } }].map((one) => JSON.stringify(one));
      for (const text of [encodePlan(plan), ...stored]) {
        assert.deepEqual(new PlanDecoder().decode(text), plan);
      }
      assert.ok(!PlanSchema.safeParse(JSON.parse(encodePlan(plan))).success, "an agent must know `exact`");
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
        assert.deepEqual(
          [reply.source, reply.destination, reply.payloadBytes],
          [packet.destination, packet.source, reply.payload.length],
        );
        assert.equal(rejectionOf(reply), undefined);
      },
    ),
    { ...SEEDED, numRuns: 1_000 },
  );
  assert.ok(answered > 50);
});
