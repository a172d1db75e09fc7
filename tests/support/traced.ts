// SPDX-License-Identifier: GPL-2.0-or-later
import { until } from "../../scripts/lab/until.ts";
import { run } from "./run.ts";
import { TempDir } from "./temp_dir.ts";

const CALLS = ["write", "fsync", "rename", "link", "linkat", "unlink", "mkdir", "rmdir"];

/**
 * Runs a module as a separate program under strace(1). Returns the system calls that change something below a
 * directory or make it durable, in order: "fsync ds/a.raw", "link ds/.a.raw.tmp ds/a.raw".
 */
export async function changesBelow(
  directory: string,
  module: string,
  ...args: readonly string[]
): Promise<string[]> {
  await using dir = await TempDir.create();
  const log = dir.at("strace");
  const filter = `trace=${CALLS.join(",")}`;
  const strace = ["-f", "-qq", "-y", "-s", "4096", "-e", filter, "-o", log];
  await run("strace", ...strace, Deno.execPath(), "run", "--no-check", "-A", module, ...args);
  const calls: string[] = [];
  for (const line of (await Deno.readTextFile(log)).split("\n")) {
    const [, call, rest] = /^\d+ +(\w+)\((.*)$/.exec(line) ?? [];
    const paths = [...(rest ?? "").matchAll(/["<](\/[^">]*)[">]/g)].map(([, path = ""]) => path)
      .filter((path) => path.startsWith(`${directory}/`)).map((path) => path.slice(directory.length + 1));
    if (call && paths.length > 0) calls.push([call.replace("linkat", "link"), ...paths].join(" "));
  }
  return calls;
}

/** A prefix for a command line that logs its opens, stats and fsyncs. The command keeps its process ID. */
export function tracingOpens(log: string): string[] {
  return ["strace", "-D", "-f", "--seccomp-bpf", "-qq", "-y", "-e", "trace=openat,statx,fsync", "-o", log];
}

/** The lines that such a log gains during some work. */
export async function tracedDuring(log: string, work: () => Promise<unknown>): Promise<string[]> {
  const { size } = await Deno.stat(log);
  await work();
  return new TextDecoder().decode((await Deno.readFile(log)).subarray(size)).split("\n");
}

/** Traces a running process during some work. Returns a counter of its calls below a directory. */
export async function countCalls(
  pid: number | undefined,
  work: () => Promise<unknown>,
): Promise<(call: "openat" | "statx" | "fsync", below: string) => number> {
  const lines = await tracedCalls(pid, work);
  return (call, below) => lines.filter((line) => line.includes(`${call}(`) && line.includes(below)).length;
}

/** The opens, stats and fsyncs of a running process during some work. */
export async function tracedCalls(pid: number | undefined, work: () => Promise<unknown>): Promise<string[]> {
  if (pid === undefined) throw new Error("the process has ended");
  await using dir = await TempDir.create();
  const log = dir.at("strace");
  {
    await using _strace = new Deno.Command("strace", {
      args: ["-f", "-qq", "-y", "-e", "trace=openat,statx,fsync", "-o", log, "-p", String(pid)],
    }).spawn();
    const isTraced = async () =>
      !/TracerPid:\s+0/.test(await run("sh", "-c", `cat /proc/${pid}/task/*/status || true`));
    await until("strace to attach", async () => await isTraced() || undefined, 60_000);
    await work();
  }
  return (await Deno.readTextFile(log)).split("\n");
}

/** The CPU seconds that a process, without its children, uses during some work. */
export async function cpuSeconds(pid: number, work: () => Promise<unknown>): Promise<number> {
  const ticks = (): number => {
    const fields = Deno.readTextFileSync(`/proc/${pid}/stat`).split(") ")[1]?.split(" ") ?? [];
    return Number(fields[11]) + Number(fields[12]);
  };
  const before = ticks();
  await work();
  return (ticks() - before) / 100;
}
