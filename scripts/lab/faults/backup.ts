// SPDX-License-Identifier: GPL-2.0-or-later
import { CommandError, must, run } from "../../command.ts";
import type { LabHost } from "../host.ts";

/** The directories on a host's own disk. The shared storage is not restored. */
const KEPT = ["etc", "var/lib"];

const TAR = ["tar", "--format=posix", "--sparse", "--numeric-owner", "--xattrs", "--xattrs-include=*"];

/**
 * A copy of a host's disk. If it is restored while the host is down, the host comes back with the same UUID
 * and an old state: with domains that are on other hosts by now, and without newer ones.
 */
export class HostBackup implements AsyncDisposable {
  private constructor(readonly host: LabHost, readonly directory: string) {}

  static async take(host: LabHost): Promise<HostBackup> {
    const directory = await Deno.makeTempDir({ prefix: "virtxd-lab-backup-" });
    const backup = new HostBackup(host, directory);
    try {
      const argv = [...TAR, "--create", `--file=${directory}/disk.tar`, ...KEPT];
      const output = await run(argv, { cwd: host.disk });
      // The host is running. tar exits with 1 if a file changed or vanished meanwhile, and with 2 on errors.
      if (output.code > 1) throw new CommandError(argv, output, `exit code ${output.code}`);
      return backup;
    } catch (error) {
      await backup[Symbol.asyncDispose]();
      throw error;
    }
  }

  /** Puts the disk back to what it was. */
  async restore(): Promise<void> {
    if (await this.host.isUp()) throw new Error(`Host ${this.host.name} is up: its disk is in use`);
    const { disk } = this.host;
    for (const name of KEPT) await Deno.remove(`${disk}/${name}`, { recursive: true });
    await must([...TAR, "--extract", `--file=${this.directory}/disk.tar`], { cwd: disk });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Deno.remove(this.directory, { recursive: true });
  }
}
