// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../core/command.ts";
import { sanitize } from "../output/sanitize.ts";
import { warningIn } from "../../http/warning_text.ts";

/** Shows the warning of an answer. Returns it for a JSON document, or null if there is none. */
export function showWarning({ err }: Context, { headers }: { readonly headers: Headers }): string | null {
  const warning = warningIn(headers);
  if (warning) err.line(`Warning: ${sanitize(warning)}`);
  return warning || null;
}
