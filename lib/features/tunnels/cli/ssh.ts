// SPDX-License-Identifier: GPL-2.0-or-later
/** The commands that run OpenSSH. */
import { handOver } from "../../../cli/console/hand_over.ts";
import type { Context } from "../../../cli/core/command.ts";
import type { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { bracketed } from "../../../std/address.ts";
import { parseCopy, shellWord } from "./arguments.ts";
import { type Login, loginTo } from "./login.ts";

/** `vm ssh`. */
export async function ssh(context: Context, input: Input): Promise<ExitCode> {
  const login = await loginTo(input.required("vm"), context, input, { triesDirect: true });
  return await run(context, ["ssh", ...sshArguments(login), ...input.words("command")]);
}

/** `vm exec`. */
export async function exec(context: Context, input: Input): Promise<ExitCode> {
  const login = await loginTo(input.required("vm"), context, input);
  return await run(context, [
    "ssh",
    input.flag("tty") ? "-tt" : "-T",
    ...firstContact(login),
    ...sshArguments(login),
    ...input.words("command").map(shellWord),
  ]);
}

/** `vm cp`. */
export async function cp(context: Context, input: Input): Promise<ExitCode> {
  const { vm, paths } = parseCopy(input.words("path"));
  const login = await loginTo(vm, context, input);
  return await run(context, [
    "scp",
    ...input.flag("recursive") ? ["-r"] : [],
    ...context.options.quiet ? ["-q"] : [],
    ...login.user === undefined ? [] : [`-oUser=${JSON.stringify(login.user)}`],
    ...firstContact(login),
    ...login.options,
    "--",
    ...paths.map(({ isInGuest, path }) => isInGuest ? `${bracketed(login.address)}:${path}` : path),
  ]);
}

function sshArguments({ user, options, address }: Login): readonly string[] {
  return [...user === undefined ? [] : ["-l", user], ...options, "--", address];
}

/** Scripts cannot answer the question about a new host key. A changed key is still refused. */
function firstContact({ isConfirmed }: Login): readonly string[] {
  return isConfirmed ? ["-oStrictHostKeyChecking=accept-new", "-oLogLevel=ERROR"] : [];
}

async function run(context: Context, argv: readonly string[]): Promise<ExitCode> {
  context.printer.raw();
  return await handOver(context, argv) as ExitCode;
}
