// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Creating, updating, deleting and starting a VM each have one planner. A planner makes every check of its
 * operation, and returns a {@link Plan}.
 *
 * ```text
 *                                        dry run:  answer with the plan
 *   request + source --> lock --> plan <
 *                                        real run: refuse its obstacles, apply its steps, report its warnings
 * ```
 *
 * | Operation | Planner                | Sources                            | Applied by         |
 * | --------- | ---------------------- | ---------------------------------- | ------------------ |
 * | create    | create_plan.ts         | request, clone, backup, foreign VM | creations.ts       |
 * |           |                        | domain XML, trash                  |                    |
 * | update    | update_plan.ts         | request, backup, undo, revert      | updates.ts         |
 * | delete    | delete_plan.ts         |                                    | deletions.ts       |
 * | start     | ../guest/start_plan.ts |                                    | ../guest/guests.ts |
 *
 * The steps are built from the parts in ../changes/, whose journal makes each change all or nothing.
 *
 * A new check or warning belongs in a planner or a source, where both runs get it. A planner throws if it
 * cannot go on, for example because the VM is in the wrong state. It returns obstacles for what is wrong with
 * the request's fields, so that the user sees all of them at once.
 *
 * Planning changes no VM and no disk. In a real run it does take the claims and ownership records that keep
 * its findings true until the steps are applied; a dry run only reads them.
 */
import type { Mode } from "../../model/dry_run.ts";
import type { Effect } from "../../model/effect.ts";
import { type FieldIssue, fieldIssue } from "../../model/error.ts";
import type { Vmdef } from "../../model/vm.ts";
import { allWarnings, type Message, messageAt, type MessageLike, msg } from "../../model/message.ts";
import { type DefinitionObstacle, requireNone } from "../changes/obstacles.ts";
import { reportEffects } from "../operations/effect_reports.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import type { DiskClaims } from "../ownership/claims.ts";
import { coded } from "../../model/message_codes.ts";

/** What an operation would do, and what speaks against it. */
export interface Plan<Steps = unknown> {
  /** The operation, for messages: `change VM "web1"`. */
  readonly what: MessageLike;
  /** Undefined if there are obstacles. */
  readonly steps: Steps | undefined;
  readonly obstacles: readonly DefinitionObstacle[];
  /** What does not prevent the operation, but may surprise. */
  readonly warnings: readonly FieldIssue[];
  readonly effects: readonly Effect[];
  /**
   * Why the start that the request asks for afterwards would be refused. A dry run does not pass then. A real
   * run still makes its change, and reports the refusal of the start.
   */
  readonly startFailures?: readonly FieldIssue[];
}

/** Whether a plan is made for a dry run or for a real one. */
export interface PlanMode extends Mode {
  /** A real run keeps its claims here until it has ended. */
  readonly held?: DisposableStack | undefined;
}

/** A plan that cannot be applied. */
export function refusedPlan(
  what: MessageLike,
  obstacles: readonly DefinitionObstacle[],
  warnings: readonly FieldIssue[],
): Plan<never> {
  return { what, steps: undefined, obstacles, warnings, effects: [] };
}

/** @throws VirtxError with the plan's obstacles, if it has any */
export function requireSteps<Steps>({ what, steps, obstacles }: Plan<Steps>): Steps {
  requireNone(obstacles, what);
  if (steps === undefined) throw new TypeError(`The plan to ${String(what)} has neither steps nor obstacles`);
  return steps;
}

/**
 * Reports a plan that has been applied to the client of its operation.
 * @param inOutcome the warnings that the operation's result has already
 */
export function reportPlan(
  { warnings, effects }: Plan,
  control: Pick<OperationControl, "warn"> | undefined,
  inOutcome: readonly Message[] = [],
): void {
  reportEffects(effects);
  for (const warning of warnings) {
    if (!inOutcome.some(({ text }) => text === warning.message)) control?.warn(messageAt(warning, "message"));
  }
}

/** What a dry run answers: its obstacles include those of a start that follows. */
export function findingsOf(
  { obstacles, warnings, effects, startFailures = [] }: Plan,
): Pick<Plan, "obstacles" | "warnings" | "effects"> {
  const failedFields = startFailures.map(({ field }) => field);
  return {
    obstacles: [
      ...obstacles,
      ...startFailures.map((failure): DefinitionObstacle => ({
        code: "conflict",
        ...fieldIssue(
          failure.field,
          coded("cannot_start", msg`it cannot start here: ${messageAt(failure, "message")}`),
        ),
      })),
    ],
    warnings: warnings.filter(({ field }) => !failedFields.includes(field)),
    effects,
  };
}

/** All warnings of a plan in one text, or undefined if it has none. */
export function warningText({ warnings }: Pick<Plan, "warnings">): Message | undefined {
  const distinct = new Map(warnings.map((warning) => [warning.message, messageAt(warning, "message")]));
  return allWarnings([...distinct.values()]);
}

/** Turns messages into warnings about one field. */
export function warningsAbout(field: string, messages: readonly (MessageLike | undefined)[]): FieldIssue[] {
  return messages.flatMap((message) => message === undefined ? [] : [fieldIssue(field, message)]);
}

/** Lets a check that reports to an operation add to the warnings of a plan instead. */
export function collectInto(warnings: FieldIssue[], field: string): Pick<OperationControl, "warn"> {
  return { warn: (message) => void warnings.push(fieldIssue(field, message)) };
}

/**
 * Claims the disks and addresses of a definition on this host, unless it is a dry run.
 * @returns the fields whose resource another VM has
 */
export function claimResources(
  claims: DiskClaims,
  { held }: PlanMode,
  uuid: string,
  def: Vmdef,
  old?: Vmdef,
): readonly FieldIssue[] {
  return held ? held.use(claims.take(uuid, def, old)).issues : claims.issues(uuid, def, old);
}
