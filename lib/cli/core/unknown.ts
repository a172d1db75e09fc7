// SPDX-License-Identifier: GPL-2.0-or-later
import type { TellUnknown } from "../../client/optional.ts";
import type { Context } from "./command.ts";
import { sanitize } from "../output/sanitize.ts";

/** Warns of gaps in a command's output, in every format. */
export function warningOfUnknown({ err }: Pick<Context, "err">): TellUnknown {
  return (what, reason) => err.line(sanitize(`warning: cannot show ${what}: ${reason}`));
}
