// SPDX-License-Identifier: GPL-2.0-or-later
import type * as z from "zod";
import { respondEmpty, respondJson } from "../../http/respond.ts";
import { addWarning } from "../../http/warning.ts";
import { ANYONE, nameOf } from "../../model/access/principal.ts";
import type { SetMode } from "../../model/dry_run.ts";
import { VirtxError } from "../../model/error.ts";
import { type MessageLike, msg, safe } from "../../model/message.ts";
import { type ClusterObjects, tagOf } from "../../registry/cluster_objects.ts";
import { predictEffects, reportEffects } from "../../vm/operations/effect_reports.ts";
import type { Endpoints } from "./endpoints.ts";
import {
  editGuard,
  entityTag,
  type GuardedKind,
  IF_MATCH,
  IF_NONE_MATCH,
  mustBeNew,
  readIfMatch,
} from "./if_match.ts";
import { lossApproval, PREFER_LOSSES, type Protection } from "./object_losses.ts";
import type { Input, Operation } from "./operation.ts";

/** For the documentation of answers that are {@link tagged}. */
export const ETAG = { ETag: "For If-Match" };

/** An operation that creates, changes or deletes one object. By default it is for admins, and answers 204. */
export type ObjectChange<Query extends z.ZodObject, Body extends z.ZodType> =
  & Omit<Operation<Query, Body>, "access" | "answers" | "tracked" | "dryRun">
  & Partial<Pick<Operation<Query, Body>, "access" | "answers">>
  & {
    readonly kind: GuardedKind;
    /** Reads the object to check If-Match first. For work that does something else before it writes that. */
    readonly current?: (input: Input<Query, Body>) => Promise<unknown>;
    /** For jobs and the like: an edit needs consent if it leaves VMs without any. */
    readonly protection?: Protection | undefined;
  };

/**
 * Adds an operation that changes an object, with a dry run, If-Match, and its values in the audit log.
 * @param work must pass the mode on to the write, see guardedEdit. It returns a warning, or the whole answer
 */
export function addObjectChange<Query extends z.ZodObject, Body extends z.ZodType>(
  endpoints: Endpoints,
  { kind, current, protection, ...operation }: ObjectChange<Query, Body>,
  work: (input: Input<Query, Body>, mode: SetMode, user: string) => Promise<Response | MessageLike | void>,
): void {
  const obeysIfNoneMatch = operation.headers?.["If-None-Match"] !== undefined;
  const change = async (input: Input<Query, Body>, isDryRun: boolean): Promise<Response> => {
    const { request, exchange } = input;
    const precondition = readIfMatch(request.headers);
    const object = { kind: kind.name, name: input.uuid || input.name };
    const approve = protection && lossApproval(endpoints, protection, object, request.headers);
    const guard = { ...editGuard(kind, precondition, exchange), approve };
    const mode = { isDryRun, guard, mustBeNew: obeysIfNoneMatch && mustBeNew(request) };
    if (precondition && current) {
      guard.check(await endpoints.onStorage(msg`read ${safe(kind.called)}`, () => current(input)));
    }
    const result = await work(input, mode, nameOf(exchange.principal ?? ANYONE));
    if (exchange.edit) {
      const { before, after } = exchange.edit;
      const effects = await endpoints.effectsOf?.({ ...object, before, after });
      // A header that gets too long loses its last effects.
      (isDryRun ? predictEffects : reportEffects)([
        ...kind.widenings?.(before, after) ?? [],
        ...effects ?? [],
      ]);
    }
    if (result instanceof Response) return isDryRun ? respondEmpty(204) : result;
    return addWarning(respondEmpty(204), result ?? undefined);
  };
  endpoints.add<Query, Body>({
    access: "admin",
    answers: { 204: { description: "Done" } },
    ...operation,
    headers: { ...IF_MATCH, ...protection && PREFER_LOSSES, ...operation.headers },
    failures: [...new Set(operation.failures).add("stale")],
    dryRun: (input) => change(input, true),
  }, (input) => change(input, false));
}

/**
 * {@link addObjectChange} for a pure edit of a cluster object.
 * @param edit see ClusterObjects.change
 */
export function addObjectEdit<Spec, Body extends z.ZodType>(
  endpoints: Endpoints,
  { objects, nameIn, check, complete, exists, ...operation }:
    & Omit<ObjectChange<z.ZodObject, Body>, "kind">
    & {
      readonly objects: ClusterObjects<Spec>;
      readonly nameIn: (input: Input<z.ZodObject, Body>) => string;
      /** Refuses a request for reasons outside the object, or returns a warning. */
      readonly check?: (input: Input<z.ZodObject, Body>) => Promise<MessageLike | void>;
      /** Adds the defaults that depend on things outside the object. */
      readonly complete?: (input: Input<z.ZodObject, Body>) => Promise<Input<z.ZodObject, Body>>;
      /** Whether what it creates or replaces is there. With it, the operation obeys `If-None-Match: *`. */
      readonly exists?: (now: Spec, input: Input<z.ZodObject, Body>) => boolean;
    },
  edit: (now: Spec, input: Input<z.ZodObject, Body>) => Spec,
): void {
  addObjectChange(endpoints, {
    ...operation,
    kind: objects.kind,
    ...exists && { headers: IF_NONE_MATCH },
    failures: [...operation.failures ?? [], "conflict", "stale", "storage", "unavailable", "timeout"],
  }, (input, mode) =>
    endpoints.onStorage(msg`change ${safe(objects.kind.called)}`, async () => {
      const warning = await check?.(input);
      const completed = await complete?.(input) ?? input;
      await objects.change(nameIn(input), (now) => {
        if (mode.mustBeNew && exists?.(now, input)) {
          throw new VirtxError("already_exists", msg`Cannot create "${input.name}": it already exists`);
        }
        return edit(now, completed);
      }, mode);
      return warning;
    }));
}

/** An answer with the ETag of a stored object. */
export function tagged(stored: unknown, body: unknown = stored): Response {
  const response = respondJson(200, body);
  response.headers.set("etag", entityTag(tagOf(stored)));
  return response;
}
