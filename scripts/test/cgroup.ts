// SPDX-License-Identifier: GPL-2.0-or-later
import { run } from "../command.ts";
import { ownCgroup, stalledMs } from "../cpu_pressure.ts";
import { asRoot } from "../root.ts";
import type { Usage } from "./durations.ts";

const LISTED_PROCESSES = 10;

/**
 * A cgroup (v2) that measures a part, for its durations and its deadlines. The usage that a parent gets of
 * its child would lack the processes of labs, which the init of their namespace reaps.
 */
export class Cgroup implements AsyncDisposable {
  readonly #path: string;

  private constructor(path: string) {
    this.#path = path;
  }

  /** Moves a process into a new cgroup below ours. Undefined where that is impossible, as in a chroot. */
  static async around(pid: number): Promise<Cgroup | undefined> {
    const ours = ownCgroup();
    if (ours === undefined) return undefined;
    const path = `${ours}/virtxd-test-${pid}`;
    const enter = 'mkdir "$0" && { echo "$1" >"$0/cgroup.procs" || ! rmdir "$0"; }';
    const { code } = await run(await asRoot(["sh", "-c", enter, path, String(pid)]));
    return code === 0 ? new Cgroup(path) : undefined;
  }

  /**
   * The time in which all of its work waited for a core does not count. Otherwise a recording on a full
   * machine would make parts look idle, and the next run would start even more of them.
   */
  async usage(elapsedSeconds: number): Promise<Usage> {
    const stat = await Deno.readTextFile(`${this.#path}/cpu.stat`);
    const cpu = Number(/^usage_usec (\d+)/m.exec(stat)?.[1] ?? 0) / 1e6;
    const stalled = stalledMs(this.#path) / 1_000;
    return { wall: Math.max(elapsedSeconds - stalled, cpu / navigator.hardwareConcurrency), cpu };
  }

  /** A table of its first processes, with what each waits for. */
  async processes(): Promise<string> {
    const pids = (await Deno.readTextFile(`${this.#path}/cgroup.procs`)).trim().split("\n");
    const columns = "pid,stat,time,wchan:24,args:100";
    return (await run(["ps", "-o", columns, "-p", pids.slice(0, LISTED_PROCESSES).join()])).stdout;
  }

  async kill(): Promise<void> {
    await run(await asRoot(["sh", "-c", 'echo 1 >"$0/cgroup.kill"', this.#path]));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await run(await asRoot(["find", this.#path, "-type", "d", "-delete"]));
  }
}
