// SPDX-License-Identifier: GPL-2.0-or-later
import { ExitCode } from "../cli/core/exit_code.ts";
import { reportFailure } from "../cli/core/failure.ts";
import { readSecret } from "../cli/changes/prompt.ts";
import { Interrupts } from "../cli/core/interrupts.ts";
import { type Terminal, terminalOf } from "../cli/output/terminal.ts";
import { VirtxError } from "../model/error.ts";
import type { Backup } from "../pki/backup.ts";
import { Libc } from "../posix/libc.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { hypervisorAdvice, platformAdvice } from "./platform_advice.ts";
import { problemText } from "./problems.ts";
import { Report } from "./report.ts";
import { parseSetupArguments, type SetupCommand } from "./setup_arguments.ts";
import { setupHelp } from "./setup_help.ts";
import { snapperProblems } from "../storage/btrfs_flaws.ts";

/** The longest text on standard input that can be a token. */
const TOKEN_MAX = 1_024;

/** `virtxd init`, `join`, `leave` and `install`. Returns the exit code. */
export async function setup(command: SetupCommand, args: readonly string[]): Promise<ExitCode> {
  const out = terminalOf(Deno.stdout, false);
  const err = terminalOf(Deno.stderr, !Deno.env.get("NO_COLOR"));
  const program = `virtxd ${command}`;
  const request = parseSetupArguments(command, args);
  if (request.kind === "mistake") {
    err.line(`${program}: ${request.message}; see ${program} --help`);
    return ExitCode.usage;
  }
  const report = new Report(out);
  try {
    switch (request.kind) {
      case "help":
        out.write(setupHelp(command));
        break;
      case "init": {
        const { init } = await import("./init.ts");
        const { restore } = request;
        await init(request, report, restore === undefined ? undefined : await readBackup(restore, err));
        break;
      }
      case "leave": {
        const { leave } = await import("./leave.ts");
        await leave(report);
        break;
      }
      case "install": {
        const { install } = await import("./install.ts");
        await install(request, report);
        break;
      }
      case "join": {
        const { join } = await import("./join.ts");
        const token = request.token === "-" ? await readToken() : request.token;
        await join({ ...request, token }, report);
        break;
      }
    }
    if (request.kind !== "help" && request.kind !== "leave") await advise(err);
    // All is done, but the command that the other hosts need may be lost.
    if (out.failure !== undefined) throw out.failure;
    return ExitCode.ok;
  } catch (error) {
    return reportFailure(error, program, err);
  }
}

/** On standard error, because scripts take the join command from the end of the output. */
async function advise(err: Terminal): Promise<void> {
  using libc = Libc.open();
  const advice = [...await hypervisorAdvice(libc), ...await snapperProblems(), ...await platformAdvice(libc)];
  if (advice.length > 0) err.line(`\nAdvice:${advice.map(problemText).join("")}`);
}

/** Reads a backup. The passphrase comes from standard input. @throws VirtxError */
export async function readBackup(path: string, err: Terminal): Promise<Backup> {
  const text = await readIfAny(path);
  if (text === undefined) throw new VirtxError("invalid", `There is no file ${path}`);
  using interrupts = new Interrupts(undefined);
  const { signal } = interrupts;
  const passphrase = await readSecret(
    { err, interrupts, signal },
    "Backup passphrase: ",
  );
  const { openBackup } = await import("../pki/backup.ts");
  return await openBackup(text, passphrase);
}

async function readToken(): Promise<string> {
  const buffer = new Uint8Array(TOKEN_MAX);
  let length = 0;
  for (let count: number | null = 0; count !== null && length < TOKEN_MAX; length += count ?? 0) {
    count = await Deno.stdin.read(buffer.subarray(length));
  }
  return new TextDecoder().decode(buffer.subarray(0, length));
}
