// SPDX-License-Identifier: GPL-2.0-or-later
import { isUuid } from "../model/uuid.ts";
import { msg } from "../model/message.ts";
import { AtomicDirectory } from "../posix/atomic_directory.ts";
import { onStorage } from "../posix/storage_error.ts";
import type { Tree } from "../posix/tree.ts";

const DIRECTORY = ".virtxd/alive";
const DIRECTORY_MODE = 0o750;
const FILE_MODE = 0o640;

/**
 * Hosts show on the shared storage that they are alive. This also works while the network between them is
 * down.
 */
export class SignsOfLife {
  readonly #tree: Tree;
  readonly #signs: AtomicDirectory;

  constructor(tree: Tree) {
    this.#tree = tree;
    this.#signs = new AtomicDirectory({ tree, directory: DIRECTORY, mode: DIRECTORY_MODE });
  }

  /**
   * Writes a new sign of this host. The previous sign stays until it is replaced, because a host without a
   * sign counts as one that gives none, whose VMs may be taken over.
   * @throws VirtxError of the storage
   */
  async give(host: string): Promise<void> {
    await onStorage(
      msg`Cannot write this host's heartbeat`,
      () => this.#signs.write(host, () => new Uint8Array(), FILE_MODE),
    );
  }

  /**
   * The age of a host's last sign in milliseconds, by the storage's clock. Undefined if it never gave one.
   * @throws VirtxError of the storage
   */
  async age(host: string): Promise<number | undefined> {
    return await onStorage(msg`Cannot read the heartbeat of host ${host}`, async () => {
      const { files } = this.#tree;
      await this.#tree.make(DIRECTORY, DIRECTORY_MODE);
      // An NFS client answers from its cache unless it has just changed the directory.
      const now = await files.probe(this.#at(crypto.randomUUID()));
      const sign = await files.lstat(this.#at(host));
      return now === undefined ? undefined : sign && Math.abs(now - sign.modifiedAt);
    });
  }

  /** The hosts that have ever given a sign. It writes nothing. */
  async hosts(): Promise<readonly string[]> {
    return await onStorage(msg`Cannot list the heartbeats`, () => this.#signs.names());
  }

  /** Removes the sign of a host that is gone. A copy of the storage may show it as a new one. */
  async forget(host: string): Promise<void> {
    await onStorage(msg`Cannot forget host ${host}`, () => this.#signs.remove(host));
  }

  #at(name: string): string {
    if (!isUuid(name)) throw new TypeError(`"${name}" is not a host`);
    return this.#tree.at(`${DIRECTORY}/${name}`);
  }
}
