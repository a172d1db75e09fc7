// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { msg } from "../model/message.ts";
import { inBackground } from "../std/background.ts";
import { type GuestDrive, GuestFiles } from "./guest_files.ts";

/** Each libguestfs appliance can take over a GiB. */
const SESSIONS_MAX = 2;

/** Opens the file systems in backups and snapshots, a few at a time. */
export class GuestFileSessions {
  #count = 0;

  /**
   * The errors only give the reason.
   * @param held keeps the drives readable. Once an appliance starts, it is moved, and disposed when that ends
   */
  async open(
    drives: readonly GuestDrive[],
    filesystem: string | undefined,
    held: AsyncDisposableStack,
    signal: AbortSignal,
  ): Promise<GuestFiles> {
    if (this.#count >= SESSIONS_MAX) {
      const why = msg`this host has ${SESSIONS_MAX} backups or snapshots open already`;
      throw new VirtxError("overloaded", why, { retryAfterS: 10 });
    }
    const files = new GuestFiles();
    this.#count++;
    const sources = held.move();
    inBackground(files.ended.then(() => this.#count--).then(() => sources.disposeAsync()));
    const close = (): void => inBackground(files[Symbol.asyncDispose]());
    signal.addEventListener("abort", close);
    try {
      await files.mount(drives, filesystem);
      return files;
    } catch (error) {
      await files[Symbol.asyncDispose]();
      throw error;
    } finally {
      signal.removeEventListener("abort", close);
    }
  }
}
