// SPDX-License-Identifier: GPL-2.0-or-later
import { bySeverity, type ProblemCode, type Severity } from "../../../model/problem_codes.ts";
import { isWebhook, matchesCode, type NotifyTarget } from "../schema/targets.ts";

/** Advice that is mailed like a warning, because something stops working if nobody reads it. */
const MAILED_ADVICE: ReadonlySet<string> = new Set<ProblemCode>(["token_expiring", "trust_expiring"]);

/** Whether a target's filters let a problem, or a cause with that severity, through. */
export function isWanted(target: NotifyTarget, code: string, severity: Severity): boolean {
  const { only, except } = target;
  const isPromoted = severity === "info" && MAILED_ADVICE.has(code) && !isWebhook(target);
  const matches = (pattern: string): boolean => matchesCode(pattern, code);
  return bySeverity({ severity: isPromoted ? "warning" : severity }, target) <= 0 &&
    (only.length === 0 || only.some(matches)) && !except.some(matches);
}
