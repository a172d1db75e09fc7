// SPDX-License-Identifier: GPL-2.0-or-later
import { eitherFlag } from "../../../cli/changes/either_flag.ts";
import { readPassword } from "../../../cli/changes/password_input.ts";
import { requireChange } from "../../../cli/changes/require_change.ts";
import { readText } from "../../../cli/changes/text_input.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { scheduleIn } from "./schedule_flags.ts";

/** `notify update`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  const file = input.string("file");
  const trust = input.string("trust");
  const url = input.string("url");
  const from = input.string("from");
  const user = eitherFlag(input, "user", "no-user") === false ? "" : input.string("user");
  const cluster = await context.cluster();
  const hasLogin = async (): Promise<boolean> =>
    (await cluster.call("GET /notify/targets")).items.some((one) => one.name === name && !!one.user);
  const isNewLogin = user === undefined ? url !== undefined && await hasLogin() : user !== "";
  const body = {
    to: listIn(input, "to"),
    from: from === "none" ? "" : from,
    url,
    user,
    plaintext: eitherFlag(input, "plaintext", "no-plaintext"),
    password: input.flag("password") || file || isNewLogin ? await readPassword(context, file) : undefined,
    ca: eitherFlag(input, "trust", "no-trust") === false ? "" : trust && await readText(trust),
    format: input.string("format"),
    severity: input.string("severity"),
    only: listIn(input, "only"),
    except: listIn(input, "except"),
    ...scheduleIn(input),
  };
  requireChange(body, "--severity");
  await cluster.call("PUT /notify/targets/{name}", { name, body });
  context.printer.done({ name }, `${name}: updated; try it with virtx notify test ${name}`);
  return ExitCode.ok;
}

/** Undefined if the flag was not given. */
function listIn(input: Input, flag: string): readonly string[] | undefined {
  if (!input.flag(flag)) return undefined;
  return input.strings(flag).flatMap((value) => value.split(",")).map((item) => item.trim())
    .filter((item) => item !== "none");
}
