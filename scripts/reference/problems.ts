// SPDX-License-Identifier: GPL-2.0-or-later
import { EVENT_CODES, PROBLEM_CODES, type ProblemEntry } from "../../lib/model/problem_codes.ts";
import { code, page, table } from "./markdown.ts";

export function problemsPage(): string {
  const rows = (codes: Record<string, ProblemEntry>) =>
    table(
      ["Code", "Severity", "Title", "Remedy"],
      Object.entries(codes).map((
        [name, [severity, title, remedy]],
      ) => [code(name), severity, title, remedy.text]),
    );
  return page("Problem codes", [
    "The codes of `virtx problem list` are never renamed. A problem can have another severity or a more " +
    "specific remedy than shown here: it names its VM or pool, and only speaks of other hosts if there are any.",
    rows(PROBLEM_CODES),
    "## Events",
    "These are [notified](../cluster/notifications.md) once, and not listed.",
    rows(EVENT_CODES),
  ]);
}
