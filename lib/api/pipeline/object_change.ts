// SPDX-License-Identifier: GPL-2.0-or-later
import type * as z from "zod";
import { respondEmpty } from "../../http/respond.ts";
import { VirtxError } from "../../model/error.ts";
import type { ClusterObjects } from "../../registry/cluster_objects.ts";
import type { Endpoints } from "./endpoints.ts";
import { IF_NONE_MATCH, mustBeNew, readIfMatch } from "./if_match.ts";
import type { Input, Operation } from "./operation.ts";

/**
 * Adds an administrator's operation that edits a cluster object, with dry run and If-Match. Any host answers.
 * @param edit see ClusterObjects.change
 */
export function addObjectChange<Spec, Body extends z.ZodType>(
  endpoints: Endpoints,
  { objects, nameIn, check, exists, ...operation }:
    & Omit<Operation<z.ZodObject, Body>, "access" | "answers" | "tracked">
    & {
      readonly objects: ClusterObjects<Spec>;
      readonly nameIn: (input: Input<z.ZodObject, Body>) => string;
      /** Refuses a request for reasons outside the object. */
      readonly check?: (input: Input<z.ZodObject, Body>) => Promise<void>;
      /** Whether what it creates or replaces is there. With it, the operation obeys `If-None-Match: *`. */
      readonly exists?: (now: Spec, input: Input<z.ZodObject, Body>) => boolean;
    },
  edit: (now: Spec, input: Input<z.ZodObject, Body>) => Spec,
): void {
  const change = async (input: Input<z.ZodObject, Body>, isDryRun: boolean) => {
    const precondition = readIfMatch(input.request.headers);
    await check?.(input);
    return await objects.change(nameIn(input), (now) => {
      if (mustBeNew(input.request) && exists?.(now, input)) {
        throw new VirtxError("already_exists", `Cannot create "${input.name}": it already exists`);
      }
      return edit(now, input);
    }, { isDryRun, precondition });
  };
  endpoints.add({
    ...operation,
    access: "admin",
    headers: {
      "If-Match": { description: "The ETag that was read. A mismatch answers 412", example: "*" },
      ...exists && IF_NONE_MATCH,
    },
    answers: { 204: { description: "Done" } },
    failures: [...operation.failures ?? [], "conflict", "stale", "storage", "unavailable", "timeout"],
    dryRun: (input) => change(input, true),
  }, async (input) => {
    await endpoints.onStorage(`change ${objects.kind.called}`, () => change(input, false));
    return respondEmpty(204);
  });
}
