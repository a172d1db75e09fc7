// SPDX-License-Identifier: GPL-2.0-or-later
import type { Health } from "../diagnostics/health.ts";
import { msg } from "../model/message.ts";
import { OWN_DIRECTORY } from "../model/paths.ts";
import { AtomicDirectory } from "../posix/atomic_directory.ts";
import type { Tree } from "../posix/tree.ts";
import { listed } from "../std/listed.ts";
import { sha256 } from "../std/sha256.ts";

const CAUSE = "same NFS client";

/** Dependencies of {@link NfsTwins}. */
export interface NfsTwinsOptions {
  /** The shared storage, /vms. */
  readonly tree: Tree;
  /** This host's UUID. */
  readonly self: string;
  /** This host's nfsClientName. Undefined if it has no pool on NFSv4. */
  readonly client: () => string | undefined;
  /** The name of a host, by its UUID. Undefined unless it is active. */
  readonly activeName: (host: string) => string | undefined;
  readonly health: Health;
}

/**
 * Reports the hosts that an NFS server may take for this one. Each host keeps an empty file whose name has a
 * hash of its client ID, so that one listing compares it with all others.
 */
export class NfsTwins {
  readonly #o: NfsTwinsOptions;
  readonly #directory: AtomicDirectory;
  /** Whether this host may have a file, perhaps from before it was restarted. */
  #mayHaveFile = true;

  constructor(options: NfsTwinsOptions) {
    this.#o = options;
    this.#directory = new AtomicDirectory({ tree: options.tree, directory: `${OWN_DIRECTORY}/nfs-clients` });
  }

  /** Records this host's client ID, and compares it. Needs the shared storage. */
  async look(): Promise<void> {
    const { self, activeName, health } = this.#o;
    const client = this.#o.client();
    if (client === undefined && !this.#mayHaveFile) return;
    this.#mayHaveFile = true;
    const prefix = client && `${sha256(client)}.`;
    const own = prefix && prefix + self;
    const names = await this.#directory.names();
    for (const name of names) {
      if (name.endsWith(`.${self}`) && name !== own) await this.#directory.remove(name);
    }
    if (own && !names.includes(own)) await this.#directory.write(own, () => new Uint8Array());
    this.#mayHaveFile = own !== undefined;
    const twins = names.flatMap((name) =>
      prefix && name.startsWith(prefix) && name !== own ? activeName(name.slice(prefix.length)) ?? [] : []
    );
    if (client === undefined || twins.length === 0) return void health.clear(CAUSE);
    // Sorted, so that all of them give the same reason.
    const hosts = listed([activeName(self) ?? self, ...twins].sort());
    health.report(CAUSE, {
      code: "nfs_client_shared",
      subject: "cluster",
      reason: msg`hosts ${hosts} have the same ${client}, so an NFS server may take them for one client, and
        drop the locks and open files of their VMs`,
    });
  }
}
