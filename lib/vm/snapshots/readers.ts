// SPDX-License-Identifier: GPL-2.0-or-later
import { type MessageLike, msg } from "../../model/message.ts";
import { type Blocker, refuseFor } from "../local/patience.ts";
import { currentOperation } from "../operations/operation_handle.ts";

interface Reader extends Blocker {
  readonly vm: string;
  /** Its ID. */
  readonly snapshot: string;
}

/**
 * The snapshots that this host is reading. Any number of readers may share one, and the VM can be started,
 * stopped, backed up and snapshotted meanwhile. Only the deletion of that snapshot and merges have to wait.
 */
export class SnapshotReaders {
  readonly #readers = new Set<Reader>();

  hold(vm: string, snapshot: string): Disposable {
    const { promise: ended, resolve } = Promise.withResolvers<void>();
    const reader = { vm, snapshot, ended, name: "a reader of a snapshot", operation: currentOperation() };
    this.#readers.add(reader);
    return {
      [Symbol.dispose]: () => {
        this.#readers.delete(reader);
        resolve();
      },
    };
  }

  has(vm: string): boolean {
    return this.#readers.values().some((reader) => reader.vm === vm);
  }

  /**
   * @param snapshot an ID; by default any snapshot of the VM
   * @throws VmBlocked
   */
  requireNone(vm: string, cannot: MessageLike, snapshot?: string): void {
    const reader = this.#readers.values().find((one) =>
      one.vm === vm && one.snapshot === (snapshot ?? one.snapshot)
    );
    refuseFor(reader, msg`${cannot}: a snapshot is being read, for a clone or for its files`);
  }
}
