// SPDX-License-Identifier: GPL-2.0-or-later
import { consoleLog, dial } from "../../../client/console.ts";
import { findVm } from "../../../client/directory.ts";
import { CONSOLE_CLOSE } from "../../../http/console_protocol.ts";
import { VirtxError } from "../../../model/error.ts";
import { DEFAULT_ESCAPE, parseEscape } from "../../console/escape.ts";
import { plainText } from "../../console/plain_text.ts";
import { RawMode } from "../../console/raw_mode.ts";
import { Session, type SessionEnd } from "../../console/session.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { sanitize } from "../../output/sanitize.ts";

/** `vm console`. The guest's output goes to the terminal unchanged, because that is what a console is for. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const { printer, err, options, interrupts, signal, program } = context;
  const key = input.string("escape") ?? DEFAULT_ESCAPE;
  const escape = parseEscape(key);
  const cluster = await context.cluster();
  const { uuid, name } = await findVm(cluster, input.required("vm"));
  const { server } = cluster;
  if (input.flag("log")) {
    const text = plainText(await consoleLog(server, uuid)).trimEnd();
    await printer.text(text && `${text}\n`);
    return ExitCode.ok;
  }
  const out = printer.raw();
  const connect = (force: boolean) => (signal: AbortSignal) =>
    dial({ ...server.connection, uuid, force, signal });
  const line = await connect(input.flag("force"))(signal);

  const isTyped = Deno.stdin.isTerminal();
  // In raw mode a line break does not return to the start of the line. The guest may be in the middle of one.
  const [start, finish] = isTyped ? ["\r\n", "\r\n"] : ["", "\n"];
  const say = (text: string) => {
    if (!options.quiet) {
      err.write(`${start}${err.colours.paint(`${program}: ${sanitize(text)}`, "dim")}${finish}`);
    }
  };
  const leaving = escape === undefined ? "" : ` Press ${key} to leave.`;
  if (isTyped) say(`Connected to the console of ${name}.${leaving}`);
  let end: SessionEnd;
  {
    using _raw = isTyped
      ? new RawMode(Deno.stdin, interrupts, (text) => out.isTerminal && out.write(text))
      : undefined;
    end = await new Session({
      // Force only counts for the first connection. Otherwise two users would take the console from each
      // other.
      dial: async (signal) => {
        await cluster.call("GET /vms/{uuid}/runstate", { uuid, signal }); // may renew the token
        return await connect(false)(signal);
      },
      input: Deno.stdin,
      output: Deno.stdout,
      isTyped,
      escape,
      say,
      signal,
    }).run(line);
  }
  return report(end, name, say);
}

function report(end: SessionEnd, name: string, say: (text: string) => void): ExitCode {
  if (end === "left") {
    say(`Left the console of ${name}.`);
    return ExitCode.ok;
  }
  const { code, reason } = end;
  if (code === CONSOLE_CLOSE.stopped || code === 1000) {
    say(`The console was closed: ${reason}`);
    return ExitCode.ok;
  }
  throw new VirtxError(
    code === CONSOLE_CLOSE.taken ? "conflict" : "refused",
    `The console was closed: ${reason}`,
  );
}
