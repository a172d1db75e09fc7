// SPDX-License-Identifier: GPL-2.0-or-later
import { addPool, poolPath } from "../../client/pools.ts";
import { IMAGES_ROOT } from "../../model/paths.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";
import { nameList } from "../output/human.ts";
import { sanitize } from "../output/sanitize.ts";
import { VERDICT_VIEW } from "../views/pool_check.ts";

/** `storage add`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const path = poolPath(input.required("path"));
  const verdicts = await addPool(await context.cluster(), path);
  await context.printer.list(VERDICT_VIEW, verdicts.map((verdict) => ({ ...verdict, path })));
  if (context.options.quiet) return ExitCode.ok;
  const name = path.slice(IMAGES_ROOT.length + 1);
  context.err.line(sanitize(`${path}: added; --disk size=20GiB,pool=${name} creates a disk there`));
  const unchecked = verdicts.filter(({ verdict }) => verdict !== "ok");
  if (unchecked.length > 0) {
    context.err.line(
      sanitize(`It is not checked on ${nameList(unchecked)}: virtx storage check does that later`),
    );
  }
  return ExitCode.ok;
}
