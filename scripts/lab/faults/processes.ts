// SPDX-License-Identifier: GPL-2.0-or-later
import { isRunning, type ProcessIdentity, startTime } from "../process_identity.ts";
import type { LabHost } from "../host.ts";
import { VM_DAEMON } from "../packaging.ts";
import { until } from "../until.ts";

/** What runs on a host: one of its services, or the QEMU of a guest, by UUID. */
export type Victim = "serf" | "libvirtd" | "sanlock" | "wdmd" | "ceph-fuse" | { readonly guest: string };

/**
 * Stops a process (SIGSTOP), as a machine without free memory might. It continues when this is disposed.
 */
export async function freeze(host: LabHost, victim: Victim): Promise<AsyncDisposable> {
  const process = await find(host, victim);
  Deno.kill(process.pid, "SIGSTOP");
  return {
    async [Symbol.asyncDispose]() {
      if (await isRunning(process)) Deno.kill(process.pid, "SIGCONT");
    },
  };
}

/** Kills a process, and waits until it is gone. {@link Lab.boot} starts a service again. */
export async function kill(host: LabHost, victim: Victim, signal: Deno.Signal = "SIGKILL"): Promise<void> {
  const process = await find(host, victim);
  Deno.kill(process.pid, signal);
  await until(
    "the killed process to be gone",
    async () => await isRunning(process) ? undefined : true,
    10_000,
  );
}

/** The process, as the machine sees it. */
async function find(host: LabHost, victim: Victim): Promise<ProcessIdentity> {
  const service = victim === "libvirtd" ? VM_DAEMON : victim;
  const file = typeof service === "string" ? `/run/${service}.pid` : `/run/libvirt/qemu/${service.guest}.pid`; // libvirt names it by the domain's name, which is the UUID
  const inner = Number(await Deno.readTextFile(await host.path(file)));
  const pid = await (await host.realm()).machinePid(inner);
  const started = pid === undefined ? undefined : await startTime(pid);
  if (pid === undefined || started === undefined) {
    throw new Error(`Host ${host.name} has no process ${inner}, of which ${file} tells`);
  }
  return { pid, startTime: started };
}
