// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { buildSummary } from "../../../../lib/features/report/model/summary.ts";
import { summaryHtml, summaryPlain } from "../../../../lib/features/report/model/summary_mail.ts";
import { golden } from "../../../support/fixtures.ts";
import { QUIET_WEEK, TROUBLED_WEEK } from "../../../support/summary_examples.ts";

Deno.test("the summary of a troubled week is as agreed", () => {
  const text = summaryPlain(buildSummary(TROUBLED_WEEK), "virt1");
  assert.equal(text, golden("weekly_summary.txt", text));
});

Deno.test("the summary says that all is well only if that is known", () => {
  assert.equal(buildSummary(QUIET_WEEK).verdict, "all is well");
  for (const part of ["backups", "pools", "tokens", "caExpires"]) {
    const summary = buildSummary({ ...QUIET_WEEK, [part]: { unknown: "no answer" } });
    assert.equal(summary.verdict, "no open problems, but see below", part);
    assert.match(summaryPlain(summary, ""), /no answer/);
  }
});

Deno.test("the summary does not say that nothing expires while that is a problem", () => {
  const [first = assert.fail()] = TROUBLED_WEEK.problems;
  const problems = [
    { ...first, code: "site_certificate", title: "Certificate expires", severity: "warning" } as const,
  ];
  const { sections } = buildSummary({ ...QUIET_WEEK, problems });
  const { items = [] } = sections.find(({ title }) => title === "What expires") ?? {};
  assert.deepEqual(items.map(({ title }) => title), ["Certificate expires"]);
});

Deno.test("users' text stays text in the summary", () => {
  const name = "<img src=x>\r\nOPEN PROBLEMS";
  const summary = buildSummary({ ...QUIET_WEEK, hosts: [name], vms: [{ uuid: "other", name }] });
  assert.doesNotMatch(summaryHtml(summary, name), /<img/);
  assert.equal(summaryPlain(summary, name).match(/^OPEN PROBLEMS/gm)?.length, 1);
});
