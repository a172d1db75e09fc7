// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import { ASIDE_MS, ifAnswered } from "../../client/optional.ts";
import { type KnownProblems, problemsOfObject, problemsText } from "../../client/object_problems.ts";
import type { View } from "../output/printer.ts";

export async function problemsIfKnown(cluster: Cluster): Promise<KnownProblems> {
  return (await ifAnswered(cluster.call("GET /problems", { timeoutMs: ASIDE_MS })))?.items;
}

/**
 * Adds the problems of each object to a list: as a column, and as their codes for programs.
 * @param objectOf see problemsOfObject
 */
export function withProblems<T>(view: View<T>, all: KnownProblems, objectOf: (item: T) => string): View<T> {
  const problemsOf = (item: T): KnownProblems => problemsOfObject(all, objectOf(item));
  return {
    ...view,
    columns: [...view.columns, {
      heading: "PROBLEMS",
      text: (item) => problemsText(problemsOf(item)),
      style: (item) => problemsOf(item)?.some(({ severity }) => severity !== "info") ? "red" : undefined,
      minWidth: 8,
    }],
    record: (item) => ({ ...view.record(item), problems: problemsOf(item)?.map(({ code }) => code) ?? null }),
  };
}
