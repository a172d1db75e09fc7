// SPDX-License-Identifier: GPL-2.0-or-later
/** The rows of the list of all servers, for the CLI and the web UI. */
import type { ServerOverview } from "../../../model/api.gen.ts";
import type { Runstate } from "../../../model/enums.ts";
import { SEVERITIES } from "../../../model/problem_codes.ts";
import { type Group, type Groupable, groupProblems } from "../../../model/problem_groups.ts";
import { byName } from "../../../std/by_name.ts";

interface OnServer {
  readonly server: string;
  readonly local: boolean;
}

export type VmOnServer = ServerOverview["vms"][number] & OnServer & { readonly runstate: Runstate };
export type ProblemOnServer = ServerOverview["problems"][number] & OnServer;

export function vmsOn(servers: readonly ServerOverview[]): readonly VmOnServer[] {
  return servers.flatMap(({ name: server, local, vms }) =>
    vms.map((vm) => ({ ...vm, runstate: vm.runstate as Runstate, server, local }))
  ).sort(byName);
}

/** The worst first. */
export function problemsOn(servers: readonly ServerOverview[]): readonly ProblemOnServer[] {
  return servers.flatMap(({ name: server, local, problems }) =>
    problems.map((one) => ({ ...one, server, local }))
  )
    .sort((a, b) => SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity));
}

export type GroupedProblem = Omit<ProblemOnServer, "subject" | "muted"> & Groupable;

/** One row for the problems of a server that have one cause. */
export function problemGroupsOn(servers: readonly ServerOverview[]): readonly Group<GroupedProblem>[] {
  const problems = problemsOn(servers).map((problem) => ({
    ...problem,
    subject: { kind: problem.kind ?? "", name: problem.subject },
    muted: problem.muted ? {} : undefined,
  }));
  return groupProblems(problems, ({ server, local, group }) => `${server} ${local} ${group}`);
}
