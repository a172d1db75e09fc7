// SPDX-License-Identifier: GPL-2.0-or-later
import { OWN_DIRECTORY } from "./paths.ts";
import { msg } from "./message.ts";

/** A disk that is in use while it is still being filled from its backing file: QEMU's image streaming. */
export interface DiskStream {
  /** A random UUID. */
  readonly id: string;
  /** The disk, a qcow2 overlay. */
  readonly path: string;
  /** Its backing file below /vms/ds, which is never written. It is raw unless it is named .qcow2. */
  readonly base: string;
  /** The key of its StreamSource, and what that needs to find the original again. */
  readonly source: string;
  readonly origin: string;
  /** MiB/s; 0: unlimited. */
  readonly bandwidth: number;
}

/** A file in the chain that begins with a stream's base. */
export interface StreamBase {
  readonly path: string;
  readonly format: "qcow2" | "raw";
}

/** The operation that shows the progress of a VM's streams. */
export const STREAM_OPERATION = "DiskStream";

export const STILL_STREAMING =
  msg`its disks are still being copied in the background; see [virtx operation list]`;

/** Whether a file belongs to a backup, which any number of guests may read. */
export function isBackupFile(path: string): boolean {
  return path.includes(`/${OWN_DIRECTORY}/backups/`);
}
