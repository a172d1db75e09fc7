// SPDX-License-Identifier: GPL-2.0-or-later
import { networkAddress } from "../../../model/network_pool.ts";
import { delay } from "../../../std/delay.ts";
import type { Connections } from "./connections.ts";
import { breakStaleLock, openedBy, whenUnused } from "./fence.ts";
import { RbdImage } from "./image.ts";
import { Errno } from "./librbd.ts";

/** The shortest run of zeros that is freed, as in `rbd sparsify`. */
const HOLE_BYTES = 4_096;
const QUEUE_POLL_MS = 250;

/** Lets the OSDs free the zeros of one image at a time: each occupies a thread that libvirt needs too. */
export class RbdSparsifier {
  #isBusy = false;

  constructor(private readonly connections: Connections) {}

  /** See NativeDisks.sparsify. */
  async sparsify(path: string, onProgress: (share: number) => void): Promise<void> {
    while (this.#isBusy) {
      onProgress(0);
      await delay(QUEUE_POLL_MS);
    }
    this.#isBusy = true;
    try {
      // The progress reports for a large hole would hold up every other call of a shared connection.
      await using connection = await this.connections.openFor(path);
      await using image = await RbdImage.open(connection, networkAddress(path).name, "rbd_open");
      // librbd would hand the work to a client that holds the lock, and could then not abort it.
      await whenUnused(async () => {
        onProgress(0);
        const clients = await image.watchers();
        return clients.length > 0 ? openedBy(clients) : undefined;
      });
      await breakStaleLock(image);
      await freeZeros(image, onProgress);
    } finally {
      this.#isBusy = false;
    }
  }
}

async function freeZeros(image: RbdImage, onProgress: (share: number) => void): Promise<void> {
  let abortReason: unknown;
  const signature = { parameters: ["u64", "u64", "pointer"], result: "i32" } as const;
  const callback = Deno.UnsafeCallback.threadSafe(signature, (done, total) => {
    try {
      onProgress(Number(done) / Number(total));
      return 0;
    } catch (error) {
      abortReason = error;
      return -Errno.cancelled;
    }
  });
  try {
    await image.connection.call(
      "rbd_sparsify_with_progress",
      image.handle,
      HOLE_BYTES,
      callback.pointer,
      null,
    );
  } catch (error) {
    throw abortReason ?? error;
  } finally {
    callback.close();
  }
}
