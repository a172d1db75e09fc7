// SPDX-License-Identifier: GPL-2.0-or-later
import { warningIn } from "../../../http/warning.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";

type Reply = { readonly headers: Headers };

/** Makes a change fail if the object is no longer as it was read. */
export function ifUnchanged({ headers }: Reply): { readonly headers: Record<string, string> } {
  return { headers: { "if-match": headers.get("etag") ?? "*" } };
}

/** Reports the change of a network or firewall group, with the hosts where it is not in force. */
export function reportChange({ printer, err }: Context, name: string, said: string, reply: Reply): ExitCode {
  const warning = warningIn(reply.headers) || null;
  printer.done({ name, warning }, `${name}: ${said}`);
  if (warning) err.line(sanitize(`Warning: ${warning}`));
  return ExitCode.ok;
}
