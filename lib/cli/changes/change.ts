// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import { notesIn } from "../../client/operations.ts";
import type { Named } from "../../client/resolve.ts";
import type { ApiRequest } from "../../client/routes.ts";
import type { Reply } from "../../http/client.ts";
import { effectsIn } from "../../http/effects.ts";
import type { Effect } from "../../model/effect.ts";
import { HEADERS } from "../../http/headers.ts";
import { warningIn } from "../../http/warning_text.ts";
import type { Context } from "../core/command.ts";
import type { Input } from "../core/input.ts";
import type { Outcome } from "./outcome.ts";
import type { FollowUp, Task } from "./task.ts";
import type { Tracker } from "./tracker.ts";
import type { VirtxError } from "../../model/error.ts";
import { type Message, messageAt, type MessageFields } from "../../model/message.ts";
import { warningOf as warningWithFields } from "../../http/warning.ts";

/** Lets the server wait up to a second for the end of the change, which saves a second request. */
const PREFER_SOON = "respond-async, wait=1";

/** A change of one VM. */
export interface Change extends ApiRequest {
  readonly vm: Named;
  /** "Starting web1". */
  readonly title: string;
  /** The ETag of the definition that is meant. If the VM has another one, the change fails (`stale`). */
  readonly ifMatch?: string | undefined;
  /**
   * The text when it is done.
   * @param result of the operation, if it is known
   * @param warning of the answer, or empty
   * @param declared the same with its fields
   */
  readonly done: (result: unknown, warning: string, declared?: Message) => string;
  /** Replaces that text for people, but not in JSON. */
  readonly shown?: (warning: string) => string;
  /** More fields for programs. The result is undefined if the command does not wait. */
  readonly details?: (result: unknown) => Readonly<Record<string, unknown>>;
  /** The text if the command does not wait: "starting". */
  readonly begun: string;
  /** Whether the operation has steps after its change, see Outcome.undone. */
  readonly hasSteps?: boolean | undefined;
  /** What follows after the end of the operation. */
  readonly after?: {
    readonly until: (signal: AbortSignal) => Promise<void>;
    /** What to tell a user who does not wait for it. Undefined if only the effect is not visible yet. */
    readonly followUp: FollowUp | undefined;
  };
}

/** What changes are carried out with. */
export interface ChangeOptions {
  readonly context: Context;
  readonly cluster: Cluster;
  readonly tracker: Tracker;
  /** Whether to return as soon as a change has begun. */
  readonly noWait: boolean;
}

/** Whether --no-wait was given. --wait overrides it. */
export function isNoWait(input: Input): boolean {
  return input.flag("no-wait") && !input.flag("wait");
}

/**
 * Requests a change and, by default, waits until it is done.
 * @throws VirtxError why it failed; Detached
 */
export async function carryOut(
  change: Change,
  { context, cluster, tracker, noWait }: ChangeOptions,
): Promise<Outcome> {
  const { vm, title, ifMatch } = change;
  return await tracker.track(title, async (task) => {
    context.signal.throwIfAborted();
    task.stage = { kind: "requested" };
    const reply = await cluster.change(change, {
      headers: {
        prefer: noWait ? "respond-async" : PREFER_SOON,
        ...(ifMatch !== undefined && { "if-match": ifMatch }),
      },
      signal: tracker.cutOff, // the answer has the id by which the change can be cancelled
    });
    const operation = reply.headers.get(HEADERS.operation) ?? undefined;
    task.stage = operation === undefined ? { kind: "waiting" } : { kind: "operation", id: operation };
    if (noWait) {
      const details = { warning: null, ...change.details?.(undefined) };
      return { vm, said: change.begun, operation, state: "running", details };
    }
    const followed = reply.status === 202 && operation !== undefined
      ? await tracker.complete(operation, task)
      : change.hasSteps && operation !== undefined && reply.headers.has("warning")
      ? await cluster.operation(operation)
      : undefined;
    const result = followed ? followed.result : resultOf(reply);
    const warning = followed?.warning || warningIn(reply.headers);
    const fields = followed?.warning ? followed.warning_fields : warningWithFields(reply.headers).fields;
    const effects = followed?.effects ?? effectsIn(reply.headers);
    return await conclude(
      change,
      { operation, result, warning, warning_fields: fields, effects, error: followed?.error },
      task,
      context,
    );
  });
}

/** How a change has completed. */
interface Completion {
  readonly operation: string | undefined;
  readonly result?: unknown;
  readonly warning: string;
  readonly warning_fields?: MessageFields | undefined;
  readonly effects?: readonly Effect[] | undefined;
  /** Why a step after it failed. The warning says so, too. */
  readonly error: VirtxError | undefined;
}

/** Describes a completed change, and waits for what follows from it. */
export async function conclude(
  change: Change,
  completion: Completion,
  task: Task,
  context: Context,
): Promise<Outcome> {
  const { vm, after } = change;
  const { operation, result, effects = [], error: undone } = completion;
  context.printer.effects.actual.add(effects);
  const warning = undone
    ? completion.warning.replace(undone.message, "").replace(/; $/, "")
    : completion.warning;
  const outcome = {
    vm,
    said: change.done(result, warning, messageAt(completion, "warning")),
    shown: change.shown?.(warning),
    details: {
      warning: allWarnings(result, warning).join("; ") || null,
      ...effects.length > 0 && { effects },
      ...change.details?.(result),
    },
    operation,
    undone,
    state: "completed",
  } as const;
  if (after === undefined) return outcome;
  task.stage = { kind: "done", followUp: after.followUp };
  const { signal: skipped } = task.skipped;
  try {
    skipped.throwIfAborted();
    await after.until(AbortSignal.any([context.signal, skipped]));
  } catch (error) {
    const isAborted = [context.signal, skipped].some(({ aborted, reason }) => aborted && reason === error);
    if (after.followUp !== undefined || !isAborted) throw error;
  }
  return outcome;
}

/** The result of a change that was done before the answer, in the form of an operation's result. */
function resultOf(reply: Reply): unknown {
  const warning = warningIn(reply.headers);
  const until = reply.headers.get(HEADERS.trashUntil);
  const id = reply.headers.get(HEADERS.trashUndo);
  if (reply.body !== undefined || (warning === "" && until === null)) return reply.body;
  return {
    ...(warning !== "" && { warning }),
    ...(until !== null && { trash: { until: Number(until), ...id && { id, undoes: true } } }),
  };
}

/** That of a change's result and that of its operation. A quick answer has both in each. */
export function allWarnings(result: unknown, warning: string): readonly string[] {
  const own = notesIn(result).warning ?? "";
  return [warning.includes(own) ? "" : own, warning].filter(Boolean);
}

/** The warning in the result of a change, to follow another text, or empty. */
export function warningOf(result: unknown): string {
  const warning = notesIn(result).warning;
  return warning === undefined ? "" : `; ${warning}`;
}
