// SPDX-License-Identifier: GPL-2.0-or-later
import type { LocalDisk } from "../vm.ts";

/**
 * A file that a migration takes along. QEMU mirrors those that the guest writes to. All others
 * are sent before, byte for byte: their `target` is empty, and `bytes` is their length.
 */
export interface LocalFile extends LocalDisk {
  /** For the top layer of a disk: its backing file. */
  readonly base?: string | undefined;
  /**
   * Whether QEMU is made to copy every sector, with the data of the backing files. It then skips the scan in
   * which it might lose writes; libvirt cannot resume a guest during a migration, so no pause can cover that.
   */
  readonly isCopiedWhole?: true | undefined;
}

export function isMirrored({ target }: LocalFile): boolean {
  return target !== "";
}

export const CHUNK_BYTES = 8 << 20;

/** A part of a file that is not mirrored. */
export interface FileChunk {
  /** The UUID of the host that sends it, and the ID of the copies in its record of the migration. */
  readonly source: string;
  readonly id: string;
  readonly path: string;
  readonly offset: number;
  readonly data: Uint8Array<ArrayBuffer>;
}
