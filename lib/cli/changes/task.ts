// SPDX-License-Identifier: GPL-2.0-or-later
import type { OperationProgress } from "../../model/api.gen.ts";
import { Interrupted } from "../core/interrupts.ts";

/**
 * Something that follows from a finished change, and that the user can still wait for: a guest that shuts
 * down.
 */
export interface FollowUp {
  /** In a few words: "asked to shut down". */
  readonly said: string;
  /** A sentence without a full stop: "web1 was asked to shut down, and its guest has not done so yet". */
  readonly still: string;
  /** The command that ends it, without the program's name: "vm stop web1 --force". */
  readonly ends: string;
}

/** How far a task has come. */
export type Stage =
  /** Nothing was changed, the command only waits. */
  | { readonly kind: "waiting" }
  /** A change was requested, and the server has not answered. It may be carried out or not. */
  | { readonly kind: "requested" }
  /** The cluster is working on the change. */
  | { readonly kind: "operation"; readonly id: string }
  /** The change is done. If it has no follow-up, only its effect is not visible yet. */
  | { readonly kind: "done"; readonly followUp: FollowUp | undefined };

/** Something that the command waits for. */
export class Task {
  readonly since = performance.now();
  stage: Stage = { kind: "waiting" };
  progress: OperationProgress | undefined;
  /** Whether the user wants to cancel it. This can be before its operation is known. */
  cancelled = false;
  /** Aborted when the user no longer wants to wait for the follow-up. */
  readonly skipped = new AbortController();

  /** @param title "Starting web1" */
  constructor(readonly title: string) {}
}

/** The user has left, and has been told what continues without the client. */
export class Detached extends Interrupted {
  /** @param stage of the task at that moment */
  constructor(readonly stage: Stage) {
    super(true);
  }
}
