// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { INDENT, renderDetails } from "../../../cli/output/details.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import { connectionsSummary, serviceText } from "./connection_texts.ts";

/** `firewall disconnect`. */
export async function run({ cluster, printer, err }: Context, input: Input): Promise<ExitCode> {
  const isDryRun = input.flag("dry-run");
  const found = await (await cluster()).call(`${isDryRun ? "GET" : "DELETE"} /blocked-connections`);
  await printer.one({ name: () => `${found.total}`, record: () => ({ ...found }) }, found, async () => {
    const heading = connectionsSummary(found, isDryRun);
    if (found.total === 0) return `${heading}\n`;
    const table = await printer.table(
      {
        columns: [
          { heading: "VM", text: ({ vm, vm_name }) => vm_name || vm },
          { heading: "FROM", text: ({ source }) => source },
          { heading: "TO", text: ({ destination }) => destination },
          { heading: "SERVICE", text: serviceText },
          { heading: "REASON", text: ({ reason }) => reason },
        ],
      },
      found.items,
      INDENT,
    );
    return renderDetails([{ heading, table }], printer.terminal.colours);
  });
  for (const { name, reason } of found.missing) {
    err.line(sanitize(`Warning: ${name} took no part: ${reason}`));
  }
  return found.missing.length === 0 ? ExitCode.ok : ExitCode.refused;
}
