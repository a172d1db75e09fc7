// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { nextRun } from "../../../lib/model/storage/calendar.ts";
import { quantityText, SIZE_UNITS, TIME_UNITS } from "../../../lib/page/widgets/quantities.ts";
import { INTERVALS, recurrenceOf, recurrenceText } from "../../../lib/page/widgets/recurrence.ts";
import { describedText } from "../../../lib/features/networks/cli/firewall_rules.ts";
import {
  lineOf,
  NEW_RULE,
  rowOf,
  type RuleRow,
  rulesIn,
} from "../../../lib/features/networks/web/rule_row.ts";

Deno.test("a typed unit overrides the menu, and other text is passed on", () => {
  const sizes = { "2": "2GiB", "1 GB": "1GiB", "512m": "512MiB", "1.5 TiB": "1.5TiB", "": "", "2 x": "2 x" };
  for (const [typed, text] of Object.entries(sizes)) {
    assert.equal(quantityText({ typed, unit: "GiB" }, SIZE_UNITS), text);
  }
  for (const [typed, text] of Object.entries({ "8": "8d", "5 min": "5m", "5ms": "5ms", "1h30m": "1h30m" })) {
    assert.equal(quantityText({ typed, unit: "d" }, TIME_UNITS), text);
  }
});

Deno.test("a firewall rule is the same after its row has shown it", async () => {
  const rules = fc.record(
    {
      direction: fc.constant("in" as const),
      protocol: fc.constantFrom("tcp" as const, "udp" as const),
      ports: fc.constantFrom(["22"], ["80", "8000-8080"]),
      remote: fc.constantFrom(
        "10.0.0.0/8",
        "fd00::/8",
        "set:office",
        "group:web",
        "network:lan",
        "tag:a=b@c#d",
      ),
      action: fc.constantFrom("drop" as const, "reject" as const),
      log: fc.constant(true),
      description: fc.constantFrom("admins", "a # b @ c"),
    },
    { requiredKeys: ["direction", "protocol"], noNullPrototype: true },
  );
  await fc.assert(
    fc.property(
      rules,
      (rule) => assert.deepEqual(rulesIn("in", [lineOf(rowOf(describedText(rule)))]), [rule]),
    ),
    { seed: 1 },
  );
});

Deno.test("a half-finished row never becomes a wider rule", () => {
  const rule = (row: Partial<RuleRow>) => () => rulesIn("in", [lineOf({ ...NEW_RULE, ...row })]);
  for (const kind of ["address", "set", "tag"]) assert.throws(rule({ kind }), /Rule 1 needs a source/);
  for (const ports of ["http", "22@lan", "22 # x"]) assert.throws(rule({ ports }), /Rule 1 needs ports/);
  assert.deepEqual(rule({ ports: "80 443, 8000 - 8080" })()[0]?.ports, ["80", "443", "8000-8080"]);
});

Deno.test("a schedule means the same after the controls have shown it", async () => {
  const days = fc.constantFrom("", "sun ", "mon-fri ", "sat-sun ", "sun-tue ", "mon,wed-thu ", "MON ");
  const schedules = fc.oneof(
    fc.constantFrom(...INTERVALS.map(([cron]) => cron), "0 3 * * 1#2"),
    fc.tuple(days, fc.nat(23)).map(([days, hour]) => `${days}${hour}:05`),
    fc.tuple(fc.nat(59), fc.nat(23), fc.integer({ min: 1, max: 31 })).map((all) => `${all.join(" ")} * *`),
  );
  await fc.assert(
    fc.property(schedules, fc.nat(400), (schedule, day) => {
      const next = (schedule: string): number =>
        nextRun({ schedule, timezone: "UTC" }, Date.UTC(2026, 0, day));
      assert.equal(next(recurrenceText(recurrenceOf(schedule))), next(schedule));
    }),
    { seed: 1 },
  );
  assert.deepEqual(recurrenceOf("mon,wed-thu 2:30").weekdays, ["mon", "wed", "thu"]);
  assert.equal(recurrenceText({ ...recurrenceOf("mon 02:30"), weekdays: [] }), "");
});
