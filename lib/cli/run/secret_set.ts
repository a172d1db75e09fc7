// SPDX-License-Identifier: GPL-2.0-or-later
import { setSecret } from "../../client/secrets.ts";
import { VirtxError } from "../../model/error.ts";
import { peerText } from "../../model/secret.ts";
import { readPassword } from "../changes/password_input.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";
import { sanitize } from "../output/sanitize.ts";

/** `secret set`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  const portal = input.string("portal"), user = input.string("user");
  if (portal === undefined || user === undefined) {
    throw new VirtxError("invalid", "A secret needs --portal, where it may be sent, and --user");
  }
  const chap = { portal, target: input.string("target"), user };
  const { server } = await context.cluster();
  const value = await readPassword(context, input.string("file"));
  const warning = await setSecret(server, name, chap, value);
  if (!context.options.quiet) {
    context.out.line(sanitize(`${name}: disks at ${peerText(chap)} log in with it`));
  }
  if (warning !== "") context.err.line(`Warning: ${sanitize(warning)}`);
  return ExitCode.ok;
}
