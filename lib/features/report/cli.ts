// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The report: what would survive of each VM, and who could destroy the rest.
 *
 * No route serves it. client/facts.ts asks the routes of backups, targets, vaults, replicas and logins,
 * model/report.ts draws the conclusions, and model/page.ts prints them. A route that fails makes its part
 * unknown.
 */
import type { CliFeature } from "../../cli/extension/feature.ts";

export const REPORT_CLI: CliFeature = {
  commands: [{
    path: ["report"],
    safety: "harmless",
    summary: "Report what would survive of each VM, for an audit",
    description:
      "For each VM: its newest copy, the newest copy that no credential of this cluster can delete, and " +
      "its last drill. Then who can log in without a second factor. What cannot be known is called unknown.\n\n" +
      "Cost: all backups are listed, also those in off-site targets.",
    flags: [{
      name: "html",
      value: "<file>",
      kind: "file",
      summary: "Write it to a new file, as a page to print",
    }],
    examples: [{ command: "virtx report --html report.html", summary: "For an auditor" }],
    load: () => import("./cli/run.ts"),
  }],
};
