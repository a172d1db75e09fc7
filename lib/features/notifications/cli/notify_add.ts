// SPDX-License-Identifier: GPL-2.0-or-later
import type { NotifyOptions } from "../../../model/api.gen.ts";
import type { Severity } from "../../../model/problem_codes.ts";
import { readPassword } from "../../../cli/changes/password_input.ts";
import { readText } from "../../../cli/changes/text_input.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { scheduleIn } from "./schedule_flags.ts";

/** `notify add`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  const [user, file, trust] = ["user", "file", "trust"].map((flag) => input.string(flag));
  const list = (flag: string) =>
    input.strings(flag).flatMap((value) => value.split(",")).map((it) => it.trim());
  const cluster = await context.cluster();
  const body = {
    name,
    url: input.required("url"),
    to: list("to"),
    from: input.string("from"),
    user,
    password: (user ?? file) && await readPassword(context, file),
    plaintext: input.flag("plaintext"),
    ca: trust && await readText(trust),
    format: input.string("format") as NotifyOptions["format"],
    severity: input.string("severity") as Severity | undefined,
    only: list("only"),
    except: list("except"),
    ...scheduleIn(input),
  };
  const { key = null } = await cluster.call("POST /notify/targets", { body });
  const next = key ? `its signing key, shown only once, is ${key}` : `try it with virtx notify test ${name}`;
  context.printer.done({ name, key }, `${name}: added; ${next}`);
  return ExitCode.ok;
}
