// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { isForPeople } from "../../../cli/output/format.ts";
import type { View } from "../../../cli/output/printer.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import type { SearchResult } from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";
import { QUERY_MAX } from "../model/words.ts";

const VIEW: View<SearchResult> = {
  name: ({ name }) => name,
  columns: [
    { heading: "KIND", text: ({ kind }) => kind.replace("_", " ").replace("vm", "VM") },
    { heading: "NAME", text: ({ name }) => name, minWidth: 8 },
    { heading: "FIELD", text: ({ field }) => field, spare: 1 },
    { heading: "MATCH", text: ({ text }) => text, minWidth: 12 },
    { heading: "UUID", text: ({ uuid = "" }) => uuid, wide: true },
  ],
  record: ({ kind, name, uuid = null, trash = null, field, text }) => ({
    kind,
    name,
    uuid,
    trash,
    field,
    text,
  }),
};

/** `search`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const { err, options, printer } = context;
  const cluster = await context.cluster();
  const query = { q: input.words("word").join(" "), limit: input.string("limit") };
  // A URL of many kilobytes would be refused before the server could say why.
  if (query.q.length > QUERY_MAX) {
    throw new VirtxError("invalid", `A search can have at most ${QUERY_MAX} characters`);
  }
  const { items, total, missing } = await cluster.call("GET /search", { query });
  if (items.length > 0 || !isForPeople(options.format)) await printer.list(VIEW, items);
  else if (!options.quiet) err.line("Nothing found.");
  if (total > items.length && !options.quiet) err.line(`${items.length} of ${total}; --limit shows more.`);
  for (const { what, reason } of missing) err.line(sanitize(`warning: could not search ${what}: ${reason}`));
  return ExitCode.ok;
}
