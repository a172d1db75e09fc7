// SPDX-License-Identifier: GPL-2.0-or-later
import type { PrefixGuard } from "../../client/resolve.ts";
import { VirtxError } from "../../model/error.ts";
import type { Command, Context } from "../core/command.ts";
import { isCompat } from "../core/compat.ts";
import type { Input } from "../core/input.ts";
import { sanitize } from "../output/sanitize.ts";
import { canAsk, confirm } from "./prompt.ts";

/**
 * Commands that take a prefix under --compat even with --yes or --force, as in that version. Those that
 * delete or overwrite disks are left out.
 */
const COMPAT: Readonly<Record<string, Readonly<Record<string, readonly string[]>>>> = {
  "0.1": {
    vm: ["stop", "restart", "kill", "pause", "console", "update", "edit", "register"],
    operation: ["cancel"],
  },
  "0.2": { vm: ["console", "edit", "register", "import"], host: ["mapping delete"] },
};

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
  const announce: PrefixGuard = (match) => context.err.line(sanitize(`${match}.`));
  const isOldWay = COMPAT[input.string("compat") ?? ""]?.[noun]?.includes(verb);
  if (isOldWay && !input.flag("storage")) return announce;
  if (input.flag("yes") || input.flag("force")) return undefined;

  const isHarmless = safety === "harmless" || input.flag("dry-run") || input.flag("check") ||
    (noun === "host" && verb === "drain" && input.flag("status"));
  if (isHarmless) return () => {};
  if (safety === "confirming") return announce;
  if (isCompat(input, "0.2") && !input.flag("storage")) return announce;
  if (!canAsk(context)) return undefined;
  return async (match) => {
    if (await confirm(context, sanitize(`${match}. Continue?`), false)) return;
    throw new VirtxError("cancelled", "Nothing was changed");
  };
}
