// SPDX-License-Identifier: GPL-2.0-or-later
import type { AuditItem } from "../../../client/audit.ts";
import type { Directory } from "../../../client/directory.ts";
import { auditResult, auditTarget } from "../../../model/access/audit.ts";
import { printDifferences } from "../../changes/update.ts";
import type { Context } from "../../core/command.ts";
import { instant } from "../../output/human.ts";
import { sanitize } from "../../output/sanitize.ts";
import { actionWord } from "../../views/audit_list.ts";
import { auditChanges, auditSections } from "../../views/audit_values.ts";

/** Entries as `audit --details` prints them. */
export function printAuditDetails(
  out: Context["out"],
  directory: Directory,
  items: readonly AuditItem[],
): void {
  const names = new Map([...directory.vms, ...directory.hosts].map(({ uuid, name }) => [uuid, name]));
  for (const [at, item] of items.entries()) {
    if (at > 0) out.line("");
    const title = `${instant(item.time)}  ${actionWord(item)} ${
      auditTarget(item, (uuid) => names.get(uuid))
    }`;
    out.line(out.colours.paint(sanitize(title.trim()), "bold"));
    const facts = {
      User: [names.get(item.who) ?? item.who, item.from].filter(Boolean).join(" from "),
      Host: item.isCopy ? `${item.hostName} (from the copy of its log)` : item.hostName,
      VM: item.vm,
      Result: [auditResult(item), item.note].filter(Boolean).join(": "),
      Warning: item.warning,
    };
    for (const [label, text] of Object.entries(facts)) if (text) out.line(sanitize(`  ${label}: ${text}`));
    for (const [heading, fields] of auditSections(item, "people")) {
      out.line(`  ${heading}:`);
      for (const [field, text] of fields) out.line(sanitize(`    ${field}: ${text}`));
    }
    const changes = auditChanges(item, "people");
    if (changes.length > 0) out.line("  Changes:");
    printDifferences(out, changes, "    ");
  }
}
