// SPDX-License-Identifier: GPL-2.0-or-later
import { useLayoutEffect } from "preact/hooks";
import type { ClusterProblem } from "../../model/api.gen.ts";
import { useJson } from "./answers.ts";
import { clusterChange } from "./store.ts";

const PROBLEMS_MS = 30_000;

let shownVm: string | undefined;

/** Whether a VM cannot start, because its replica was promoted. Only its own page knows. */
export function isSuperseded(vm: string): boolean {
  return vm === shownVm;
}

/** The problem of a VM whose replica was promoted. Keeps {@link isSuperseded} up to date. */
export function usePromotion(vm: string): ClusterProblem | undefined {
  const problem = useJson("GET /problems", {}, { everyMs: PROBLEMS_MS }).value?.items
    .find(({ code, subject }) => code === "replica_promoted" && subject.uuid === vm);
  useLayoutEffect(() => {
    if (problem === undefined) return;
    shownVm = vm;
    clusterChange.set();
    return () => shownVm = undefined;
  }, [problem?.subject.uuid]);
  return problem;
}
