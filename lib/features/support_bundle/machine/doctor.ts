// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../model/error.ts";
import type { Libc } from "../../../posix/libc.ts";
import { programPath } from "../../../posix/program_path.ts";
import { selfCommand } from "../../../posix/self_command.ts";
import { awaitedLater } from "../../../std/background.ts";
import { parseIfJson } from "../../../std/json.ts";
import { settlesWithin } from "../../../std/timeout.ts";

export const DOCTOR_MS = 150_000;
/** So that several checks can time out, one after the other. */
const CHECK_SECONDS = 15;

/** The JSON of `virtxd doctor`. It is a process of its own, because storage that hangs blocks its threads. */
export async function runDoctor(libc: Pick<Libc, "readKernelFile">): Promise<unknown> {
  const [program = "", ...args] = selfCommand(libc, ["doctor", "-o", "json"]);
  const env = { VIRTX_ARGV0: await programPath(), VIRTX_DOCTOR_TIMEOUT: `${CHECK_SECONDS}` };
  const child = new Deno.Command(program, {
    args,
    env,
    cwd: "/",
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  const report = awaitedLater(readReport(child));
  const hasEnded = await settlesWithin(DOCTOR_MS, report);
  try {
    child.kill("SIGKILL");
  } catch {
    // It has exited.
  }
  if (!hasEnded) throw new VirtxError("timeout", `it has not finished within ${DOCTOR_MS / 1_000} s`);
  return await report;
}

/** Does not wait for the exit, which a blocked thread can delay for ever. */
async function readReport({ stdout, stderr }: Deno.ChildProcess): Promise<unknown> {
  const complaint = awaitedLater(new Response(stderr).text());
  let text = "";
  for await (const chunk of stdout.pipeThrough(new TextDecoderStream())) {
    text += chunk;
    const report = parseIfJson(text);
    if (report !== undefined) return report;
  }
  throw new VirtxError("refused", (await complaint).trim() || "it has printed no report");
}
