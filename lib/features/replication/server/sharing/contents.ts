// SPDX-License-Identifier: GPL-2.0-or-later
import { groupProblems } from "../../../../model/problem_groups.ts";
import { byName } from "../../../../std/by_name.ts";
import { OVERVIEW_PROBLEMS_MAX, OVERVIEW_VMS_MAX } from "../../model/sharing.ts";
import type { Contents } from "../../schema/sharing.ts";
import type { Site } from "../common/site.ts";

/** This cluster's VMs and problems, as a viewer sees them. */
export async function contentsOf(
  { inventory, problems, cluster }: Pick<Site, "inventory" | "problems" | "cluster">,
): Promise<Contents> {
  const vms = [...inventory.vms()].sort(byName);
  const faults = await problems.list();
  // Each group is listed before any is listed in full.
  const chosen = groupProblems(faults)
    .flatMap((members, group) => members.map((problem, rank) => ({ problem, group, rank })))
    .sort((a, b) => a.rank - b.rank).slice(0, OVERVIEW_PROBLEMS_MAX);
  const groups = new Map(chosen.map(({ problem, group }) => [problem, group]));
  const gaps = [
    cluster.unsure && String(cluster.unsure),
    vms.length > OVERVIEW_VMS_MAX && `only ${OVERVIEW_VMS_MAX} of ${vms.length} VMs are listed`,
    faults.length > OVERVIEW_PROBLEMS_MAX &&
    `only ${OVERVIEW_PROBLEMS_MAX} of ${faults.length} problems are listed`,
  ];
  return {
    vms: vms.slice(0, OVERVIEW_VMS_MAX).map(({ uuid, name, host, runstate, vcpus, memory }) => ({
      uuid,
      name: name.slice(0, 255),
      host: inventory.host(host)?.def.name.slice(0, 255) ?? "",
      runstate,
      vcpus,
      memory,
    })),
    problems: faults.filter((problem) => groups.has(problem)).map((problem) => ({
      code: problem.code,
      severity: problem.severity,
      subject: problem.subject.name.slice(0, 255),
      reason: problem.reason.slice(0, 1_000),
      since: problem.since,
      title: problem.title?.slice(0, 255),
      kind: problem.subject.kind.slice(0, 64),
      group: groups.get(problem),
      muted: problem.muted !== undefined,
    })),
    incomplete: gaps.filter(Boolean).join("; ").slice(0, 1_000),
  };
}
