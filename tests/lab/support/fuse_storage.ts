// SPDX-License-Identifier: GPL-2.0-or-later
import type { LabHost } from "../../../scripts/lab/host.ts";
import { HostProcess } from "../../../scripts/lab/host_process.ts";
import { until } from "../../../scripts/lab/until.ts";

/** Mount options that turn off the kernel's caches. */
const UNCACHED = "attr_timeout=0,entry_timeout=0,negative_timeout=0";

/**
 * A host's /vms through a file system in user space (bindfs(1)). It can hang like a network file system whose
 * server does not answer: then every call waits in the kernel.
 */
export class FuseStorage implements AsyncDisposable {
  private constructor(readonly host: LabHost, readonly server: HostProcess, readonly path: string) {}

  /**
   * Mounts it over what the host has there, with a directory for images.
   * @param place for a pool: which directory is mounted at which
   */
  static async mount(host: LabHost, { from = "/vms", at = "/vms" } = {}): Promise<FuseStorage> {
    await host.exec(["mkdir", "-p", "/vms/ds"]);
    const server = await HostProcess.spawn(
      host,
      ["/usr/bin/bindfs", "-f", "--multithreaded", "-o", UNCACHED, from, at],
      { log: "bindfs" },
    );
    const storage = new FuseStorage(host, server, at);
    try {
      await until(
        `${at} to be mounted`,
        async () => (await host.exec(["stat", "-f", "-c", "%T", at])).trim().startsWith("fuse") || undefined,
        60_000,
      );
      return storage;
    } catch (error) {
      await storage[Symbol.asyncDispose]();
      throw new Error(`bindfs said: ${server.output}`, { cause: error });
    }
  }

  /** Waits until the server has had no request for a second. Each one counts as a read: proc_pid_io(5). */
  async untilIdle(): Promise<void> {
    let before: string | undefined;
    await until(
      "the storage to be idle",
      async () => {
        const now = await Deno.readTextFile(`/proc/${this.server.pid}/io`);
        const isIdle = now === before;
        before = now;
        return isIdle || undefined;
      },
      60_000,
      1_000,
    );
  }

  /** Stops answering until the result is disposed. */
  hang(): Disposable {
    this.server.kill("SIGSTOP");
    return { [Symbol.dispose]: () => this.server.kill("SIGCONT") };
  }

  /** Ends all waiting calls with an error. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.server[Symbol.asyncDispose]();
    if (await this.host.isUp()) await this.host.run(["umount", "--lazy", this.path]);
  }
}
