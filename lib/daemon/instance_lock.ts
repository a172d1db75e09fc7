// SPDX-License-Identifier: GPL-2.0-or-later
import { StartFailure } from "./start_failure.ts";

/**
 * Ensures that only one virtxd manages a host. A second one would take the unfinished changes of the first
 * for the remains of a crash, and undo them. The lock is flock(2) on a file that is deleted at the next boot.
 * The kernel releases it when the process ends, in whatever way.
 */
export class InstanceLock implements Disposable {
  readonly #file: Deno.FsFile;

  private constructor(file: Deno.FsFile) {
    this.#file = file;
  }

  /** @throws StartFailure `unavailable` if another process has the lock */
  static async take(directory: string, hostUuid: string): Promise<InstanceLock> {
    await Deno.mkdir(directory, { recursive: true, mode: 0o750 });
    const path = `${directory}/${hostUuid}.lock`;
    const file = await Deno.open(path, { read: true, write: true, create: true, mode: 0o640 });
    try {
      if (!await file.tryLock(true)) {
        const holder = (await Deno.readTextFile(path)).trim();
        throw new StartFailure(
          "unavailable",
          `another virtxd (process ${holder}) already manages this host`,
          `stop it first. The lock is ${path}`,
        );
      }
      await file.truncate();
      await file.write(new TextEncoder().encode(`${Deno.pid}\n`));
      return new InstanceLock(file);
    } catch (error) {
      file.close();
      throw error;
    }
  }

  [Symbol.dispose](): void {
    this.#file.close();
  }
}
