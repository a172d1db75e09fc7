// SPDX-License-Identifier: GPL-2.0-or-later
import { respondJson } from "../../http/respond.ts";
import { visibleHosts } from "../../model/access/principal.ts";
import {
  type ClusterProblem,
  ClusterProblemSchema,
  HOST_PROBLEMS_PATH,
  type HostProblems,
  HostProblemsSchema,
} from "../../wire/problem_list.ts";
import * as z from "../../wire/zod.ts";
import type { Endpoints } from "../pipeline/endpoints.ts";

export interface ProblemUseCases {
  list(): Promise<readonly ClusterProblem[]>;
  local(): HostProblems;
}

const ListSchema = z.object({ items: z.array(ClusterProblemSchema) }).openapi("ClusterProblemList");

export function addProblemOperations(endpoints: Endpoints, problems: ProblemUseCases): void {
  endpoints.add({
    id: "ProblemList",
    access: "viewer",
    method: "get",
    path: "/problems",
    tag: "Service",
    summary: "List the problems of the whole cluster",
    description:
      "A token for certain hosts sees only problems of those hosts and their pools, without details.",
    isFiltered: true,
    answers: { 200: { description: "The worst first", schema: ListSchema } },
  }, async ({ exchange: { principal } }) => {
    const items = await problems.list(), visible = visibleHosts(principal);
    return respondJson(200, { items: visible ? items.flatMap((item) => confined(item, visible)) : items });
  });

  endpoints.add({
    id: "HostProblems",
    access: "peer",
    method: "get",
    path: HOST_PROBLEMS_PATH,
    tag: "Between hosts",
    summary: "Report this host's faults and recent events",
    answers: { 200: { description: "The report", schema: HostProblemsSchema } },
  }, () => respondJson(200, problems.local()));
}

/** Reasons and remedies can name any host or VM. */
function confined(problem: ClusterProblem, visible: readonly string[]): ClusterProblem[] {
  const hosts = problem.hosts.filter(({ uuid }) => visible.includes(uuid));
  const { kind, uuid = "" } = problem.subject;
  if (hosts.length === 0 || kind !== "pool" && !visible.includes(uuid)) return [];
  return [{
    ...problem,
    hosts,
    reason: "details need a token for all hosts",
    remedy: "Ask an administrator",
  }];
}
