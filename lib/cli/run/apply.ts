// SPDX-License-Identifier: GPL-2.0-or-later
import { directoryOf } from "../../client/directory.ts";
import { errorMessage } from "../../model/error.ts";
import { listed } from "../../std/listed.ts";
import { execute, type Progress } from "../apply/execute.ts";
import { readEntries } from "../apply/files.ts";
import type { Site } from "../apply/kind.ts";
import { plan, type Planned } from "../apply/plan.ts";
import { confirm } from "../changes/prompt.ts";
import { printDifferences } from "../changes/update.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";
import { sanitize } from "../output/sanitize.ts";

const MARKS = { create: "+", update: "~", delete: "-" } as const;

/** `apply`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const mistakes: string[] = [], entries = await readEntries(input.words("path"), mistakes);
  const cluster = await context.cluster(), { err, options: { quiet } } = context;
  const warn = (text: string): void => void (quiet || err.line(sanitize(`warning: ${text}`)));
  const site: Site = { cluster, input, directory: await directoryOf(cluster), newVms: new Map(), warn };
  const groups = await plan(entries, site, mistakes), steps = groups.flat();
  const changing = steps.filter(({ action }) => action !== "none"), progress = new Map<Planned, Progress>();
  if (!quiet) showPlan(context, steps);
  try {
    if (changing.length === 0) return ExitCode.ok;
    if (input.flag("dry-run")) return ExitCode.drift;
    const losses = changing.flatMap((step) =>
      step.action === "delete" ? idOf(step) : step.removes?.map((what) => `${what} from ${idOf(step)}`) ?? []
    );
    const isAgreed = losses.length === 0 || input.flag("yes");
    if (!await confirm(context, sanitize(`Remove ${listed(losses)}?`), isAgreed)) return ExitCode.refused;
    const code = await execute(groups, context, site, progress);
    const left = changing.filter((step) => progress.get(step)?.state !== "completed").map(idOf);
    if (left.length > 0) err.line(sanitize(`Not finished: ${listed(left)}. Apply again to continue.`));
    return code;
  } finally {
    context.printer.collect({
      name: idOf,
      record: (step) => {
        const { kind, name, action, changes } = step,
          { state = "unbegun", said, error } = progress.get(step) ?? {};
        const uuid = step.uuid ?? (kind === "vm" && said ? site.newVms.get(name) : null);
        return {
          kind,
          name,
          uuid,
          action,
          changes,
          state,
          result: said ?? "",
          error: error ? errorMessage(error) : null,
        };
      },
    }, changing);
  }
}

function idOf({ kind, name }: Planned): string {
  return `${kind}/${name}`;
}

function showPlan({ out }: Context, steps: readonly Planned[]): void {
  for (const step of steps) {
    if (step.action === "none") continue;
    out.line(`${MARKS[step.action]} ${sanitize(idOf(step))}`);
    printDifferences(out, step.changes, "    ");
  }
  const { create = [], update = [], delete: gone = [], none = [] } = Object.groupBy(
    steps,
    ({ action }) => action,
  );
  out.line(
    `${create.length} to create, ${update.length} to change, ${gone.length} to delete, ${none.length} unchanged.`,
  );
}
