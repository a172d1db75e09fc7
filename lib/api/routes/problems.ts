// SPDX-License-Identifier: GPL-2.0-or-later
import { respondJson } from "../../http/respond.ts";
import { type Principal, type Role, visibleHosts } from "../../model/access/principal.ts";
import {
  type ClusterProblem,
  ClusterProblemSchema,
  HOST_PROBLEMS_PATH,
  type HostProblems,
  HostProblemsSchema,
} from "../../wire/problem_list.ts";
import * as z from "../../wire/zod.ts";
import type { Endpoints } from "../pipeline/endpoints.ts";
import { isInScope } from "../../model/access/vm_scope.ts";
import { remediesFor, suggestionsIn } from "../../model/remedies/suggestions.ts";
import { messageAt } from "../../model/message.ts";
import { roleOf } from "../pipeline/authorization.ts";
import type { KnownVms } from "../privacy/team_view.ts";

export interface ProblemUseCases {
  list(): Promise<readonly ClusterProblem[]>;
  local(): HostProblems;
}

const ListSchema = z.object({ items: z.array(ClusterProblemSchema) }).openapi("ClusterProblemList");

export function addProblemOperations(
  endpoints: Endpoints,
  problems: ProblemUseCases,
  inventory: KnownVms,
): void {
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
    const shown = visible ? items.flatMap((item) => confined(item, visible)) : items;
    return respondJson(200, {
      items: shown.map((problem) => {
        const texts = [messageAt(problem, "reason"), messageAt(problem, "remedy")];
        const suggestions = texts.flatMap((text) => suggestionsIn(text, problem.subject));
        return { ...problem, remedies: remediesFor(roleOver(problem, principal, inventory), suggestions) };
      }),
    });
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

/** Outside of their scope, users only look on. */
function roleOver({ subject }: ClusterProblem, principal: Principal | undefined, inventory: KnownVms): Role {
  const scope = principal?.kind === "user" ? principal.scope : undefined;
  const vm = inventory.vm(subject.uuid ?? "");
  return principal === undefined || scope && vm && !isInScope(vm, scope) ? "viewer" : roleOf(principal);
}

/** Reasons and remedies can name any host or VM. */
function confined(problem: ClusterProblem, visible: readonly string[]): ClusterProblem[] {
  const hosts = problem.hosts.filter(({ uuid }) => visible.includes(uuid));
  const { kind, uuid = "" } = problem.subject;
  if (hosts.length === 0 || kind !== "pool" && !visible.includes(uuid)) return [];
  return [{
    ...problem,
    hosts,
    causes: undefined,
    muted: problem.muted && { ...problem.muted, by: "", note: "" },
    reason: "details need a token for all hosts",
    reason_fields: undefined,
    remedy: "Ask an administrator",
    remedy_fields: undefined,
  }];
}
