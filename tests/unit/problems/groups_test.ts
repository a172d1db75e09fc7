// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { groupView, problemLines } from "../../../lib/cli/views/problem_list.ts";
import { readiness } from "../../../lib/daemon/readiness.ts";
import { Health } from "../../../lib/diagnostics/health.ts";
import { problemGroupsOn } from "../../../lib/features/replication/client/overview.ts";
import { contentsOf } from "../../../lib/features/replication/server/sharing/contents.ts";
import type { ClusterProblem } from "../../../lib/model/api.gen.ts";
import { byWording, groupProblems } from "../../../lib/model/problem_groups.ts";

function failed(name: string, cause: string, more: Partial<ClusterProblem> = {}): ClusterProblem {
  const common = { severity: "warning", since: 1, reason: `${cause} of ${name} has failed` } as const;
  return {
    ...common,
    id: name,
    code: "backup_failed",
    subject: { kind: "vm", name },
    remedy: "Fix it",
    hosts: [{ uuid: "1", name: "virt1" }],
    causes: [{ ...common, id: cause, hosts: ["1"] }],
    ...more,
  };
}

const many = (count: number) => Array.from({ length: count }, (_, n) => failed(`web${n}`, "backup"));
const sizes = (problems: readonly ClusterProblem[]) => groupProblems(problems).map(({ length }) => length);

Deno.test("groupProblems joins one cause, and keeps other causes, severities and muted problems apart", () => {
  const muted = { until: 9, by: "", note: "" };
  const others = [
    failed("db", "drill"),
    failed("a", "backup", { severity: "critical" }),
    failed("b", "backup", { muted }),
  ];
  assert.deepEqual(sizes([...many(26), ...others]), [26, 1, 1, 1]);
  assert.deepEqual(sizes(["a", "b", "c"].map((name) => failed(name, name))), [1, 1, 1]);
  assert.deepEqual(sizes(["a", "b", "c", "d"].map((name) => failed(name, name))), [4]);
});

Deno.test("byWording ignores names, also those that are parts of other words", () => {
  assert.equal(byWording(["a", "ha", "web1", "fail"].map((name) => failed(name, "backup"))).length, 1);
});

Deno.test("a terminal has one row for 26 VMs, and a pipe one for each", () => {
  const [group = assert.fail()] = groupProblems(many(26));
  const row = groupView(1).columns.map(({ text }) => text(group)).join(" | ");
  assert.match(
    row,
    /^warning \| backup_failed \| 26 VMs \| virt1 .* web0 and 25 more: backup of web0 has failed\. Fix it\.$/,
  );
  assert.equal(problemLines(many(6)).length, 2);
});

Deno.test("the list of all servers has a row for each cause of each server, also beyond its limit", async () => {
  const contents = await contentsOf({
    inventory: { vms: () => [] },
    cluster: {},
    problems: { list: () => [...many(300), failed("db", "drill")] },
  } as never);
  const older = contents.problems.slice(0, 26).map(({ code, severity, subject, reason, since }) => ({
    code,
    severity,
    subject,
    reason,
    since,
  }));
  const groups = problemGroupsOn([
    { ...contents, name: "new", local: true, error: "" },
    { ...contents, problems: older, name: "old", local: false, error: "" },
  ]);
  assert.deepEqual(groups.map((group) => `${group[0].server} ${group.length}`), [
    "new 199",
    "new 1",
    "old 26",
  ]);
});

Deno.test("readiness tells cluster verify which faults have no bearing on it", () => {
  const health = new Health();
  for (const code of ["drain_stalled", "vm_defined_twice", "backup_failed"] as const) {
    health.report(code, { code, reason: code });
  }
  const parts = { hypervisor: { connected: true }, monitor: {}, cluster: { caughtUp: true, untold: [] } };
  const { degraded, unrelated } = readiness(parts as never, health);
  assert.deepEqual([degraded.length, unrelated], [3, ["drain_stalled", "backup_failed"]]);
});
