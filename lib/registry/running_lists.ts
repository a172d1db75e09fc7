// SPDX-License-Identifier: GPL-2.0-or-later
import { msg } from "../model/message.ts";
import { isUuid } from "../model/uuid.ts";
import { AtomicDirectory } from "../posix/atomic_directory.ts";
import { onStorage } from "../posix/storage_error.ts";
import type { Tree } from "../posix/tree.ts";

const DIRECTORY = ".virtxd/running";
/** Room for 100,000 VMs. */
const LIMIT_BYTES = 4 << 20;

/**
 * Which guests run on each host, for a recovery from a copy of the storage (on-disk-format.md). A list may be
 * outdated, so it never proves that a VM is off. Errors: VirtxError of the storage.
 */
export class RunningLists {
  readonly #lists: AtomicDirectory;

  constructor(tree: Tree) {
    this.#lists = new AtomicDirectory({ tree, directory: DIRECTORY });
  }

  /** The UUIDs of the VMs. */
  async read(host: string): Promise<readonly string[]> {
    const content = await onStorage(
      msg`Cannot read which guests run on host ${host}`,
      () => this.#lists.read(host, LIMIT_BYTES),
    );
    return new TextDecoder().decode(content).split("\n").filter(isUuid);
  }

  /** A host without guests has no file. */
  async write(host: string, vms: readonly string[]): Promise<void> {
    await onStorage(msg`Cannot record which guests run on host ${host}`, async () => {
      if (vms.length === 0) await this.#lists.remove(host);
      else await this.#lists.write(host, () => new TextEncoder().encode(`${vms.join("\n")}\n`));
    });
  }
}
