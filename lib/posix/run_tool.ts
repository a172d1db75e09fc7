// SPDX-License-Identifier: GPL-2.0-or-later
import { basename } from "node:path/posix";
import { VirtxError } from "../model/error.ts";
import { awaitedLater } from "../std/background.ts";
import { settlesWithin } from "../std/timeout.ts";
import { installCommand } from "./distribution.ts";

/** A program of the system's administration. */
export interface Tool {
  /** Its full path, because the executable is allowed to run nothing else. */
  readonly path: string;
  /** The Debian package that has it. */
  readonly from: string;
  readonly timeoutMs: number;
  /** Whether its standard output is read. That of some programs can have passwords. */
  readonly answers?: boolean;
  /**
   * Its environment, beside LC_ALL and PATH. Other users can read the arguments of a process, but not this.
   */
  readonly env?: Readonly<Record<string, string>>;
  /** Its standard input, which other users cannot read either. */
  readonly input?: string;
}

export const IP: Tool = { path: "/usr/sbin/ip", from: "iproute2", timeoutMs: 10_000, answers: true };

/** How a tool has ended. */
export interface ToolEnd {
  readonly code: number;
  /** The name of the signal that has ended it, if one has. */
  readonly signal: string | null;
  readonly stdout: string;
  /** In one line. */
  readonly stderr: string;
}

/**
 * Runs a tool, whatever its exit code. After its time limit it is killed.
 * @param onLate gets the end of a tool that was killed. It does not end while it waits for a device
 * @throws VirtxError conflict: it is not installed; timeout
 */
export async function runTool(
  tool: Tool,
  args: readonly string[],
  onLate?: (ended: Promise<unknown>) => void,
): Promise<ToolEnd> {
  const { path, timeoutMs, answers } = tool, child = spawnTool(tool, args);
  const ended = awaitedLater(child.output());
  if (!await settlesWithin(timeoutMs, ended)) {
    try {
      child.kill("SIGKILL");
    } catch {
      // It has just ended.
    }
    onLate?.(ended);
    throw new VirtxError("timeout", `${basename(path)} timed out after ${timeoutMs / 1_000} s`);
  }
  const output = await ended;
  const decoder = new TextDecoder();
  return {
    code: output.code,
    signal: output.signal,
    stdout: answers ? decoder.decode(output.stdout) : "",
    stderr: decoder.decode(output.stderr).trim().replaceAll(/\s*\n\s*/g, "; "),
  };
}

/** Starts a tool whose output and end the caller follows. @throws VirtxError conflict: it is not installed */
export function spawnTool(
  { path, from, answers, env, input }: Omit<Tool, "timeoutMs">,
  args: readonly string[],
): Deno.ChildProcess {
  try {
    const child = new Deno.Command(path, {
      args: [...args],
      cwd: "/",
      clearEnv: true,
      env: { LC_ALL: "C", PATH: "/usr/sbin:/usr/bin", ...env },
      stdin: input === undefined ? "null" : "piped",
      stdout: answers ? "piped" : "null",
      stderr: "piped",
    }).spawn();
    // If the tool ends without reading, its exit code tells why.
    if (input !== undefined) new Blob([input]).stream().pipeTo(child.stdin).catch(() => {});
    return child;
  } catch (error) {
    // The runtime permits only programs that were there when it started.
    if (!(error instanceof Deno.errors.NotFound || error instanceof Deno.errors.NotCapable)) throw error;
    throw new VirtxError("conflict", `there is no ${path}; ${installCommand([from])}`);
  }
}
