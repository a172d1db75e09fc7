// SPDX-License-Identifier: GPL-2.0-or-later
import { confirm } from "../cli/changes/prompt.ts";
import { ExitCode } from "../cli/core/exit_code.ts";
import { reportFailure } from "../cli/core/failure.ts";
import { terminalOf } from "../cli/output/terminal.ts";
import { Report } from "../setup/report.ts";
import { readBackup, setup } from "../setup/setup.ts";
import { parseSetupArguments } from "../setup/setup_arguments.ts";
import { recover } from "./recover.ts";
import { startRecovered } from "./start.ts";

/** `virtxd recover`. Returns the exit code. */
export async function recoverCommand(args: readonly string[]): Promise<ExitCode> {
  const request = parseSetupArguments("recover", args);
  if (request.kind !== "recover" && request.kind !== "start") return await setup("recover", args); // help
  const out = terminalOf(Deno.stdout, false);
  const err = terminalOf(Deno.stderr, !Deno.env.get("NO_COLOR"));
  try {
    const isDone = request.kind === "start" ? await startRecovered(new Report(out)) : await recover({
      ...request,
      backup: request.restore === undefined ? undefined : await readBackup(request.restore, err),
      confirm: (question) => confirm({ err, signal: new AbortController().signal }, question, request.yes),
    }, out);
    if (out.failure !== undefined) throw out.failure;
    return isDone ? ExitCode.ok : ExitCode.refused;
  } catch (error) {
    return reportFailure(error, "virtxd recover", err);
  }
}
