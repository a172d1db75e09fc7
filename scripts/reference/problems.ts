// SPDX-License-Identifier: GPL-2.0-or-later
import { EVENT_CODES, PROBLEM_CODES } from "../../lib/model/problem_codes.ts";
import { code, page, table } from "./markdown.ts";

export function problemsPage(): string {
  const rows = (codes: Record<string, readonly string[]>) =>
    table(["Code", "Severity", "Remedy"], Object.entries(codes).map(([name, rest]) => [code(name), ...rest]));
  return page("Problem codes", [
    "The codes of `virtx problem list` are never renamed. A problem can have another severity or a more " +
    "specific remedy than shown here.",
    rows(PROBLEM_CODES),
    "## Events",
    "These are [notified](../cluster/notifications.md) once, and not listed.",
    rows(EVENT_CODES),
  ]);
}
