// SPDX-License-Identifier: GPL-2.0-or-later
import { startTime } from "../../../scripts/lab/process_identity.ts";
import { labDirectory, type LabRecord } from "../../../scripts/lab/state.ts";

/**
 * Finds what a lab has left on the machine: processes, mounts, network devices and files. It does not
 * search the way the lab does.
 */
export class LabTraces {
  /** @param processes the start time of each process in the lab's namespaces, by pid */
  private constructor(readonly lab: LabRecord, readonly processes: ReadonlyMap<number, string>) {}

  /**
   * Remembers the processes in a running lab's namespaces. The namespaces themselves cannot be looked for
   * later: the kernel gives their numbers to the next lab that starts.
   * @param pids a process of each of its hosts, as the machine sees them
   */
  static async of(lab: LabRecord, pids: readonly number[]): Promise<LabTraces> {
    const namespaces = new Set<string>();
    for (const pid of pids) for (const namespace of await namespacesOf(pid)) namespaces.add(namespace);
    for (const shared of await namespacesOf(Deno.pid)) namespaces.delete(shared);
    const processes = new Map<number, string>();
    for await (const entry of Deno.readDir("/proc")) {
      if (!/^\d+$/.test(entry.name)) continue;
      const pid = Number(entry.name);
      if (!(await namespacesOf(pid)).some((each) => namespaces.has(each))) continue;
      const started = await startTime(pid);
      if (started !== undefined) processes.set(pid, started);
    }
    return new LabTraces(lab, processes);
  }

  /** Descriptions of everything that is left. */
  async left(): Promise<string[]> {
    const directory = labDirectory(this.lab.name);
    const mounts = (await Deno.readTextFile("/proc/self/mountinfo")).split("\n");
    const devices = (await Deno.readTextFile("/proc/net/dev")).split("\n");
    return [
      ...await this.#processes(),
      ...mounts.filter((line) => line.includes(directory)).map((line) => `mount: ${line}`),
      ...devices.filter((line) => line.includes(this.lab.uplink)).map((line) => `device: ${line}`),
      ...await exists(directory) ? [`directory: ${directory}`] : [],
    ];
  }

  async #processes(): Promise<string[]> {
    const left: string[] = [];
    for (const [pid, started] of this.processes) {
      const hasNamespaces = (await namespacesOf(pid)).length > 0; // a zombie has none
      if (!hasNamespaces || await startTime(pid) !== started) continue;
      const command = await Deno.readTextFile(`/proc/${pid}/cmdline`).catch(() => undefined);
      if (command !== undefined) left.push(`process: ${pid} ${command}`); // otherwise it has just ended
    }
    return left;
  }
}

/** The namespaces of a process, such as "net:[4026531840]". None if it has ended. */
async function namespacesOf(pid: number): Promise<string[]> {
  try {
    return await Promise.all(["mnt", "net", "pid"].map((kind) => Deno.readLink(`/proc/${pid}/ns/${kind}`)));
  } catch {
    return [];
  }
}

/** Whether there is something at the path. */
export async function exists(path: string): Promise<boolean> {
  try {
    await Deno.lstat(path);
    return true;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return false;
    throw error;
  }
}
