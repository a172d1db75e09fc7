// SPDX-License-Identifier: GPL-2.0-or-later
import { unlessMissing } from "../posix/unless_missing.ts";

/**
 * A file that says that this host is shutting down. It is made before the first guest is asked to shut down,
 * so a daemon that sees a guest end for that reason also sees the file.
 */
export class ShutdownMark {
  readonly #path: string;

  /** @param runDirectory is emptied by a boot */
  constructor(runDirectory: string) {
    this.#path = `${runDirectory}/host-shutdown`;
  }

  get isSet(): boolean {
    try {
      return Deno.statSync(this.#path).isFile;
    } catch (error) {
      if (error instanceof Deno.errors.NotFound) return false;
      throw error;
    }
  }

  /** Without the directory, there is no daemon to tell. */
  async set(): Promise<void> {
    await unlessMissing(Deno.writeTextFile(this.#path, ""));
  }

  /** Returns whether it was set. A soft reboot keeps /run, and systemd starts no daemon during a shutdown. */
  async clear(): Promise<boolean> {
    const wasSet = this.isSet;
    if (wasSet) await Deno.remove(this.#path);
    return wasSet;
  }
}
