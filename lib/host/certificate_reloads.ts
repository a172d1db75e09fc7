// SPDX-License-Identifier: GPL-2.0-or-later
import { readIfAny } from "../posix/read_if_any.ts";
import { unlessMissing } from "../posix/unless_missing.ts";

/** Of the daemons that can accept TLS connections. Each start writes its file anew. */
const PID_FILES: readonly string[] = ["/run/libvirtd.pid", "/run/virtproxyd.pid"];

/**
 * Remembers across restarts of virtxd which certificates libvirt has loaded. libvirtd 9.0 crashes if it
 * reloads them during a TLS handshake, and peers connect just when virtxd returns, to settle migrations.
 */
export class CertificateReloads {
  readonly #record: string;
  readonly #pidFiles: readonly string[];

  /** @param record a file in /run */
  constructor(record: string, pidFiles: readonly string[] = PID_FILES) {
    this.#record = record;
    this.#pidFiles = pidFiles;
  }

  /**
   * Calls `reload`, unless it has succeeded for the same process of libvirt, files and removed hosts.
   * @param removed when each host was removed, by UUID
   */
  async unlessDone(
    files: readonly string[],
    removed: ReadonlyMap<string, number>,
    reload: () => Promise<void>,
  ): Promise<void> {
    const processes = await Promise.all(this.#pidFiles.map(stampOf));
    const state = JSON.stringify([processes, await Promise.all(files.map(stampOf)), [...removed].toSorted()]);
    const isProcessKnown = processes.some((stamp) => stamp !== undefined);
    if (isProcessKnown && await readIfAny(this.#record) === state) return;
    await reload();
    await Deno.writeTextFile(this.#record, state).catch(() => {}); // without it, the next start reloads again
  }
}

/** Changes whenever a file is written or replaced. Undefined if there is none. */
async function stampOf(path: string): Promise<string | undefined> {
  const facts = await unlessMissing(Deno.stat(path));
  return facts && `${facts.ino} ${facts.mtime?.getTime()}`;
}
