// SPDX-License-Identifier: GPL-2.0-or-later

/** The last parameter of a change that can also be only checked. */
export interface Mode {
  /** Whether it ends after its checks. It then throws what the change would throw, and changes nothing. */
  readonly isDryRun?: boolean | undefined;
  /** A dry run of a step of a workflow. A guest that still runs is no obstacle: it is stopped first. */
  readonly isAhead?: boolean | undefined;
  readonly guard?: EditGuard | undefined;
}

/** Takes If-Match and the audit log into the compare-and-set that writes an object. */
export interface EditGuard {
  /** The kind of the request's object. Others that change with it, such as its secret, are not guarded. */
  readonly kind: string;
  /** @throws VirtxError stale */
  check(current: unknown): void;
  record(before: unknown, after: unknown): void;
  /**
   * Judges the edit of a cluster object by what it does to VMs, before the compare-and-set.
   * @throws VirtxError unaccepted_loss
   */
  readonly approve?: ((before: unknown, after: unknown) => Promise<void>) | undefined;
}

/** Runs an edit under the guard of its request, if any. A missing object is undefined. */
export function guardedEdit<Next>(
  mode: Mode | undefined,
  kind: string,
  current: unknown,
  edit: () => Next,
): Next {
  const guard = mode?.guard?.kind === kind ? mode.guard : undefined;
  guard?.check(current);
  const next = edit();
  guard?.record(current, next);
  return next;
}

/** The mode of a change that creates or replaces an object. */
export interface SetMode extends Mode {
  /** Whether an existing object is refused with already_exists, in the same step that would write it. */
  readonly mustBeNew?: boolean | undefined;
}

export const DRY_RUN: Mode = { isDryRun: true };
export const AHEAD: Mode = { isDryRun: true, isAhead: true };
