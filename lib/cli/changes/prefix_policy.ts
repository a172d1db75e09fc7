// SPDX-License-Identifier: GPL-2.0-or-later
import type { PrefixGuard } from "../../client/resolve.ts";
import { VirtxError } from "../../model/error.ts";
import type { Command, Context } from "../core/command.ts";
import type { Input } from "../core/input.ts";
import { sanitize } from "../output/sanitize.ts";
import { canAsk, confirm } from "./prompt.ts";

/**
 * How a command treats a name that only matches as a prefix. Undefined if it needs full names. A command that
 * declares no `safety` counts as destructive: it asks on a terminal, and refuses in a script.
 */
export function prefixGuard(
  { path: [noun = "", ...words], safety }: Pick<Command, "path" | "safety">,
  input: Input,
  context: Pick<Context, "err" | "signal">,
): PrefixGuard | undefined {
  const verb = words.join(" ");
  if (input.flag("yes") || input.flag("force")) return undefined;

  const isHarmless = safety === "harmless" || input.flag("dry-run") || input.flag("check") ||
    (noun === "host" && verb === "drain" && input.flag("status"));
  if (isHarmless) return () => {};
  if (safety === "confirming") return (match) => context.err.line(sanitize(`${match}.`));
  if (!canAsk(context)) return undefined;
  return async (match) => {
    if (await confirm(context, sanitize(`${match}. Continue?`), false)) return;
    throw new VirtxError("cancelled", "Nothing was changed");
  };
}
