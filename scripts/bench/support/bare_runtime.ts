// SPDX-License-Identifier: GPL-2.0-or-later
import { hasLauncher } from "../../executable.ts";
import type { LabHost } from "../../lab/host.ts";
import { HostProcess } from "../../lab/host_process.ts";

/** Finds the runtime that the executable carries. The executable must have run on the host, to unpack it. */
export async function findRuntime(host: LabHost): Promise<string> {
  if (!hasLauncher()) throw new Error("This benchmark needs: deno task build --form self-extracting");
  const [runtime = ""] = (await host.exec(["find", "/var/cache/virtxd", "-name", "deno"])).split("\n");
  return runtime;
}

/** Starts a runtime with a program that prints a line, and then does nothing. */
export async function spawnRuntime(host: LabHost, runtime: string): Promise<HostProcess> {
  const program = 'console.log("ready"); setInterval(() => {}, 1e6);';
  return await HostProcess.spawn(host, [runtime, "eval", "--no-config", program], {
    env: { DENO_DIR: "/tmp/deno" },
  });
}
