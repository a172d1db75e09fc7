// SPDX-License-Identifier: GPL-2.0-or-later
import { confirm } from "../../../cli/changes/prompt.ts";
import { readText } from "../../../cli/changes/text_input.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { counted } from "../../../cli/output/human.ts";
import { LiveLines } from "../../../cli/output/live_lines.ts";
import type { View } from "../../../cli/output/printer.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import type { Cluster } from "../../../client/cluster.ts";
import { readAs } from "../../../client/read.ts";
import { requestFor } from "../../../client/routes.ts";
import type { ImportCheck } from "../../../model/api.gen.ts";
import type { VirtxError } from "../../../model/error.ts";
import { delay } from "../../../std/delay.ts";
import { methodText, waitingText } from "../client/plans.ts";
import { isVsphere } from "../model/plan.ts";
import { parsePlan } from "./plan_file.ts";
import { RECORD_VIEW } from "./records.ts";

const POLL_MS = 500;

const CHECK_VIEW: View<ImportCheck> = {
  name: ({ name }) => name,
  columns: [
    { heading: "NAME", text: ({ name }) => name },
    { heading: "IMPORT", text: methodText },
    { heading: "OBSTACLES", text: ({ obstacles }) => obstacles.join(". ") || "-", minWidth: 12, wraps: true },
  ],
  record: (check) => ({ ...check }),
};

/** `import run`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const { printer, err, options } = context;
  const file = input.required("plan");
  const body = parsePlan(await readText(file), file === "-" ? "standard input" : file);
  const cluster = await context.cluster();
  const { items } = await cluster.call("POST /imports?dry_run=true", { body });
  for (const { name, warnings } of items) {
    for (const warning of warnings) err.line(sanitize(`${name}: ${warning}`));
  }
  const refused = items.filter(({ obstacles }) => obstacles.length > 0).length;
  if (refused > 0 || input.flag("dry-run")) {
    await printer.list(CHECK_VIEW, items);
    if (refused === 0) return ExitCode.ok;
    err.line(
      `Nothing was changed: ${counted(refused, "VM")} cannot be imported. skip: true leaves a VM out.`,
    );
    return ExitCode.refused;
  }

  const pending = items.filter(({ method }) => method !== "none");
  let failure: VirtxError | undefined;
  if (pending.length > 0) {
    for (const check of options.quiet ? [] : pending) {
      err.line(sanitize(`${check.name}: ${methodText(check)}`));
    }
    const question = `${isVsphere(body.source) ? "Shut down and import" : "Import"} ${
      counted(pending.length, "VM")
    }?`;
    if (!await confirm(context, question, input.flag("yes"))) return ExitCode.refused;
    const reply = await cluster.change(requestFor("POST /imports", { body }), {
      headers: { prefer: "respond-async" },
    });
    const operation = readAs("TrackedOperation", reply.body).id;
    if (input.flag("no-wait")) {
      printer.done({ name: body.source, operation }, `${body.source}: importing, operation ${operation}`);
      return ExitCode.ok;
    }
    failure = await follow(context, cluster, operation);
  }
  const ids = new Set(items.map(({ id }) => id));
  const records = (await cluster.call("GET /imports")).items;
  await printer.list(RECORD_VIEW, records.filter(({ source, id }) => source === body.source && ids.has(id)));
  if (failure) throw failure;
  if (pending.some(({ method }) => method === "live") && !options.quiet) {
    err.line("Keep the originals off and mounted until their copies have ended: virtx operation list");
  }
  return ExitCode.ok;
}

/** Returns why the operation has failed. */
async function follow(
  { err, signal }: Context,
  cluster: Cluster,
  id: string,
): Promise<VirtxError | undefined> {
  using live = new LiveLines(err);
  try {
    while (true) {
      const { state, error, progress } = await cluster.operation(id);
      if (state !== "running") return error;
      live.show([sanitize(waitingText(progress))]);
      await delay(POLL_MS, signal);
    }
  } catch (error) {
    live.above(() =>
      err.line(`The import continues; see virtx import list, or end it: virtx operation cancel ${id}`)
    );
    throw error;
  } finally {
    live.show([]);
  }
}
