// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../../cluster/inventory/inventory.ts";
import { unknownVm } from "../../../model/error_texts.ts";
import { alsoAbortedBy } from "../../../std/notices.ts";
import type { GuestFileSessions } from "../../../storage/guest_file_sessions.ts";
import type { GuestDrive, GuestFiles } from "../../../storage/guest_files.ts";
import { Images } from "../../../storage/nbd/images.ts";
import type { SnapshotUseCases } from "../../../vm/interfaces/disk_use_cases.ts";

interface Options {
  readonly inventory: Pick<Inventory, "vm">;
  readonly snapshots: Pick<SnapshotUseCases, "openDisks">;
  readonly sessions: GuestFileSessions;
  /** Aborts when virtxd begins to stop. */
  readonly closing: AbortSignal;
  /** The directory for the sockets of qemu-nbd. */
  readonly sockets: string;
}

/** Opens the file systems in the snapshots of any host's VMs. */
export class SnapshotBrowsing {
  readonly #o: Options;
  readonly #images: Images;

  constructor(options: Options) {
    this.#o = options;
    this.#images = new Images(options.sockets);
  }

  /** The errors only give the reason. */
  async open(
    uuid: string,
    name: string,
    filesystem: string | undefined,
    signal: AbortSignal,
  ): Promise<GuestFiles> {
    const { inventory, snapshots, sessions, closing } = this.#o;
    const vm = inventory.vm(uuid);
    if (vm === undefined) throw unknownVm(uuid, "read");
    await using held = new AsyncDisposableStack();
    const snapshot = held.use(await snapshots.openDisks(uuid, vm.host, name));
    const drives: GuestDrive[] = [];
    for (const { content } of snapshot.disks.values()) {
      const { socket } = held.use(await this.#images.open(content, { access: "read", isShared: true }));
      drives.push({ socket });
    }
    // From here on, QEMU's locks keep the VM's host from merging into the files.
    await snapshot.requireUnchanged();
    return await sessions.open(drives, filesystem, held, alsoAbortedBy(signal, closing));
  }
}
