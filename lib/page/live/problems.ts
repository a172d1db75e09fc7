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

/** Keeps the problems up to date. Only the root calls it. @param screen empty for the home page */
export function useProblemPolling(screen: string): void {
  const changes = useObserved(changesMade);
  latest = useAnswer(
    cluster.link.state === "signed-out" ? undefined : [screen, changes],
    (signal) => ask("GET /problems", { signal }),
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
