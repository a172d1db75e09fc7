// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import { given } from "../../../std/given.ts";
import { policySentences, RULES_OFF } from "../model/policy.ts";
import { showWarning } from "../../../cli/changes/answer_warning.ts";

/** `user policy`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const choice = (flag: string): boolean | undefined => {
    const word = input.string(flag);
    return word === undefined ? undefined : word === "yes";
  };
  const values = input.strings("sso-second-factor");
  const body = given({
    second_factor: choice("second-factor"),
    reauthentication: choice("reauthentication"),
    strict_codes: choice("strict-codes"),
    sso_second_factor: values.length === 0
      ? undefined
      : values.filter((value) => value !== "no").map((value) => value === "yes" ? "mfa" : value),
  });
  if (Object.keys(body).length > 0) showWarning(context, await cluster.send("PUT /login/policy", { body }));
  const { accounts: _accounts, second_factor, ...rules } = await cluster.call("GET /login/policy");
  const policy = { second_factor, ...RULES_OFF, ...given(rules) };
  await context.printer.one(
    { name: () => second_factor ? "yes" : "no", record: () => policy },
    policy,
    () => policySentences(policy).map((sentence) => `${sanitize(sentence)}\n`).join(""),
  );
  return ExitCode.ok;
}
