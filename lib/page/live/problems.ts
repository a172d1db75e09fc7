// SPDX-License-Identifier: GPL-2.0-or-later
/** The cluster's problems. They are fetched once for the navigation, the screens and the actions. */
import type { ClusterProblem, ClusterProblemList } from "../../model/api.gen.ts";
import { type Answer, useAnswer } from "./answers.ts";
import { ask } from "./api.ts";
import { changesMade } from "./listed.ts";
import { useObserved } from "./observable.ts";
import { cluster } from "./store.ts";

const HOME_MS = 5_000;
const ELSEWHERE_MS = 30_000;

let latest: Answer<ClusterProblemList> = {};
/** Loaded with the first problem, so that a healthy site's first screen stays small. */
let grouping: typeof import("../../model/problem_groups.ts") | undefined;

/** Keeps the problems up to date. Only the root calls it. @param screen empty for the home page */
export function useProblemPolling(screen: string): void {
  const changes = useObserved(changesMade);
  latest = useAnswer(
    cluster.link.state === "signed-out" ? undefined : [screen, changes],
    async (signal) => {
      const list = await ask("GET /problems", { signal });
      if (list.items.length > 0) {
        grouping ??= await import("../../model/problem_groups.ts").catch(() => undefined);
      }
      return list;
    },
    { everyMs: screen === "" ? HOME_MS : ELSEWHERE_MS },
  );
}

export function problemsAnswer(): Answer<ClusterProblemList> {
  return latest;
}

/** The problems that concern the user. A team only has those of its VMs. */
export function ownProblems(): readonly ClusterProblem[] {
  return latest.value?.items.filter(({ subject }) => {
    const vm = cluster.vms.get(subject.uuid ?? "");
    return !cluster.isTeam || vm && cluster.isOwn(vm);
  }) ?? [];
}

/** How many rows of the list of problems ask for attention. */
export function countProblems(): number {
  const open = ownProblems().filter(({ severity, muted }) => severity !== "info" && !muted);
  return (grouping?.groupProblems(open) ?? open).length;
}
