// SPDX-License-Identifier: GPL-2.0-or-later
import { confirm } from "../../../cli/changes/prompt.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { instantOrNull } from "../../../cli/output/human.ts";
import type { View } from "../../../cli/output/printer.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import { requestFor } from "../../../client/routes.ts";
import type { ImportRecord } from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";

export const RECORD_VIEW: View<ImportRecord> = {
  name: ({ name }) => name,
  columns: [
    { heading: "NAME", text: ({ name }) => name },
    {
      heading: "STEP",
      text: ({ step }) => step,
      style: ({ step }) => step === "imported" ? "green" : "yellow",
    },
    { heading: "SOURCE", text: ({ source }) => source },
    { heading: "DETAIL", text: ({ detail }) => detail || "-", minWidth: 12, wraps: true },
  ],
  record: (record) => ({ ...record, changed: instantOrNull(record.changed) }),
};

/** `import list`. */
export async function list(context: Context): Promise<ExitCode> {
  await context.printer.list(RECORD_VIEW, (await (await context.cluster()).call("GET /imports")).items);
  return ExitCode.ok;
}

/** `import undo`. */
export async function undo(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const wanted = input.required("name");
  const found = (await cluster.call("GET /imports")).items.filter(({ name, uuid }) =>
    [name, uuid].includes(wanted)
  );
  if (!found[0]) throw new VirtxError("not_found", `There is no import "${wanted}"; see virtx import list`);
  if (found.length > 1) {
    const choices = found.map(({ uuid, source, id }) => `${uuid} (${id} of ${source})`).join(", ");
    throw new VirtxError("ambiguous_name", `Several imports are called "${wanted}": ${choices}`);
  }
  const { uuid, name, source } = found[0];
  const isDryRun = input.flag("dry-run");
  await cluster.dryRun(requestFor("POST /imports/{uuid}/undo", { uuid }));
  if (!isDryRun) {
    if (!await confirm(context, sanitize(`Give ${name} back to ${source}?`), input.flag("yes"))) {
      return ExitCode.refused;
    }
    await cluster.call("POST /imports/{uuid}/undo", { uuid });
  }
  context.printer.done({ name, uuid }, `${name}: ${isDryRun ? "would be " : ""}given back`);
  return ExitCode.ok;
}
