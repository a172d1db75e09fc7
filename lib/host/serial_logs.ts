// SPDX-License-Identifier: GPL-2.0-or-later
import { SERIAL_LOGS_ROOT, serialLogPath } from "../model/paths.ts";
import { isDrill } from "../model/storage/drill.ts";
import { isUuid } from "../model/uuid.ts";
import { readTail } from "../posix/read_tail.ts";
import { unlessMissing } from "../posix/unless_missing.ts";
import { concatBytes } from "../std/bytes.ts";

const UUID_LENGTH = 36;

/** How much of the latest output can be read, in bytes. */
export const SERIAL_LOG_BYTES = 256 * 1024;
/** virtlogd begins a new file at 2 MiB. A larger one shows that QEMU writes it itself, without a limit. */
const FILE_MAX_BYTES = 4 * 1024 * 1024;
/** The file of a guest that arrives is there before its VM is known. */
const ARRIVAL_MS = 600_000;
/** QEMU's log of a drill that has not passed may say why. No later guest has its name. */
const DRILL_LOG_MS = 86_400_000;

/**
 * What guests have printed on their serial consoles on this host. QEMU appends it to one file for each VM,
 * also while virtxd does not run.
 */
export class SerialLogs {
  readonly #directory: string;

  constructor(directory = SERIAL_LOGS_ROOT) {
    this.#directory = directory;
  }

  /** The file of a VM. */
  path(uuid: string): string {
    return serialLogPath(uuid, this.#directory);
  }

  /** The latest output, at most {@link SERIAL_LOG_BYTES}. Empty if there is none. */
  async read(uuid: string): Promise<Uint8Array<ArrayBuffer>> {
    const path = this.path(uuid);
    const latest = await readTail(path, SERIAL_LOG_BYTES);
    return concatBytes([await readTail(rotated(path), SERIAL_LOG_BYTES - latest.length), latest]);
  }

  /**
   * Shortens files that have grown too large, and removes those of VMs that this host no longer has, and
   * the logs that drills have left.
   * @param now UTC milliseconds
   */
  async tidy(isHere: (uuid: string) => boolean, now: number): Promise<void> {
    for (const { name } of await unlessMissing(Array.fromAsync(Deno.readDir(this.#directory))) ?? []) {
      const [uuid, path] = [name.slice(0, UUID_LENGTH), `${this.#directory}/${name}`];
      if (!isUuid(uuid) || !isDrill(uuid) && !path.startsWith(this.path(uuid))) continue;
      const file = await unlessMissing(Deno.stat(path));
      if (file === undefined) continue;
      const keptMs = isDrill(uuid) ? DRILL_LOG_MS : ARRIVAL_MS;
      if (!isHere(uuid) && now - (file.mtime?.getTime() ?? now) > keptMs) {
        await unlessMissing(Deno.remove(path));
      } else if (path === this.path(uuid) && file.size > FILE_MAX_BYTES) {
        await Deno.writeFile(rotated(path), await readTail(path, SERIAL_LOG_BYTES), { mode: 0o600 });
        await Deno.truncate(path);
      }
    }
  }
}

/** virtlogd's name for the file before the present one. */
function rotated(path: string): string {
  return `${path}.0`;
}
