// SPDX-License-Identifier: GPL-2.0-or-later
import { Deadline } from "./deadline.ts";

/** The result of a finished process. */
export interface CommandOutput {
  /** The exit code, or 128 + signal number if a signal ended it. */
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

export interface CommandOptions {
  readonly cwd?: string;
  readonly env?: Record<string, string>;
  /** Start from an empty environment. */
  readonly clearEnv?: boolean;
  /** Text for standard input; without it, standard input is /dev/null. */
  readonly stdin?: string;
  /** The time after which the process is killed and the call fails, see {@link Deadline}. Default: 60 s. */
  readonly timeoutMs?: number;
  /** Discard the output. For programs that leave another one running, which would keep the pipes open. */
  readonly discard?: boolean;
}

/** A process ended with a code other than 0, or took too long. */
export class CommandError extends Error {
  override readonly name = "CommandError";

  constructor(readonly argv: readonly string[], readonly output: CommandOutput, why: string) {
    const said = (output.stderr.trim() || output.stdout.trim()).split("\n").slice(-12).join("\n");
    super(`${argv.join(" ")}: ${why}${said && `\n${said}`}`);
  }
}

/**
 * Runs a program to its end, whatever its exit code. It only fails if the program cannot be started or takes
 * too long.
 */
export async function run(argv: readonly string[], options: CommandOptions = {}): Promise<CommandOutput> {
  const [program = "", ...args] = argv;
  const child = new Deno.Command(program, {
    args,
    stdin: options.stdin === undefined ? "null" : "piped",
    stdout: options.discard ? "null" : "piped",
    stderr: options.discard ? "null" : "piped",
    ...(options.cwd !== undefined && { cwd: options.cwd }),
    ...(options.env !== undefined && { env: options.env }),
    ...(options.clearEnv !== undefined && { clearEnv: options.clearEnv }),
  }).spawn();
  const timeoutMs = options.timeoutMs ?? 60_000;
  let late = false;
  const abandoned = Promise.withResolvers<CommandOutput>();
  const deadline = new Deadline(timeoutMs);
  let timer = setTimeout(function expire() {
    const { remainingMs } = deadline;
    if (remainingMs > 0) {
      timer = setTimeout(expire, remainingMs);
      return;
    }
    late = true;
    kill(child);
    // Its own children may keep the pipes open for ever.
    timer = setTimeout(() => abandoned.resolve({ code: 137, stdout: "", stderr: "" }), 5_000);
  }, timeoutMs);
  try {
    // Both at once: a program whose output nobody reads stops reading its input.
    const collected = Promise.all([
      collect(child, options.discard ?? false),
      options.stdin !== undefined && feed(child.stdin, options.stdin),
    ]);
    const output = await Promise.race([collected.then(([output]) => output), abandoned.promise]);
    if (late) throw new CommandError(argv, output, `not done after ${timeoutMs / 1000} s`);
    return output;
  } finally {
    clearTimeout(timer);
  }
}

/** Runs a program that must succeed, and returns its standard output. */
export async function must(argv: readonly string[], options: CommandOptions = {}): Promise<string> {
  const output = await run(argv, options);
  if (output.code !== 0) throw new CommandError(argv, output, `exit code ${output.code}`);
  return output.stdout;
}

async function collect(child: Deno.ChildProcess, discarded: boolean): Promise<CommandOutput> {
  if (discarded) return { code: (await child.status).code, stdout: "", stderr: "" };
  const { code, stdout, stderr } = await child.output();
  const decoder = new TextDecoder();
  return { code, stdout: decoder.decode(stdout), stderr: decoder.decode(stderr) };
}

function kill(child: Deno.ChildProcess): void {
  try {
    child.kill("SIGKILL");
  } catch (error) {
    if (!(error instanceof TypeError)) throw error; // it has ended, but a process that it started keeps its pipes open
  }
}

/**
 * Writes to a program's standard input. The program may end without reading all of it; its exit code tells
 * whether that is an error.
 */
async function feed(stdin: WritableStream<Uint8Array>, text: string): Promise<void> {
  const writer = stdin.getWriter();
  try {
    await writer.write(new TextEncoder().encode(text));
    await writer.close();
  } catch (error) {
    if (!(error instanceof Deno.errors.BrokenPipe)) throw error;
  }
}
