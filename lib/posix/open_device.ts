// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import type { DeviceCall, DeviceReply } from "./device_worker.ts";
import { PosixError } from "./errno.ts";
import { Statx } from "./structs.ts";

/** From <linux/fs.h>; the same on x86_64 and aarch64. */
const BLKGETSIZE64 = 0x80081272;

/**
 * A block device that is open for writing. A Worker makes the calls, one at a time, so a device that hangs
 * holds up nothing else. Errors are PosixErrors of the kind `storage`.
 */
export class OpenDevice implements AsyncDisposable {
  readonly #worker: Worker;
  readonly #waiting: PromiseWithResolvers<DeviceReply>[] = [];
  #failure: VirtxError | undefined;

  private constructor(worker: Worker) {
    this.#worker = worker;
    worker.onmessage = ({ data }) => this.#waiting.shift()?.resolve(data);
    worker.onerror = (event) => {
      event.preventDefault();
      this.#failure = new VirtxError("internal", `the Worker of a device has failed: ${event.message}`);
      for (const { reject } of this.#waiting.splice(0)) reject(this.#failure);
    };
  }

  /**
   * open(2).
   * @param worker a new Worker that runs serveDevice. The device owns it
   * @param options exclusive: O_EXCL, which fails with EBUSY if the kernel uses the device or a partition of
   * it, and keeps the kernel from doing so
   */
  static async open(worker: Worker, path: string, { exclusive = false } = {}): Promise<OpenDevice> {
    const device = new OpenDevice(worker);
    try {
      await device.#reply();
      await device.#call({ call: "open", path, exclusive });
      return device;
    } catch (error) {
      worker.terminate();
      throw error;
    }
  }

  /** "major:minor" of what was opened, or undefined if that is not a block device. */
  async number(): Promise<string | undefined> {
    const node = new Statx((await this.#call({ call: "stat" })).data);
    return node.isBlockDevice ? node.deviceNumber : undefined;
  }

  /** Its size in bytes. */
  async bytes(): Promise<number> {
    const { data } = await this.#call({ call: "ioctl", op: BLKGETSIZE64, data: new Uint8Array(8) });
    return Number(new DataView(data.buffer).getBigUint64(0, true));
  }

  /** Reads its beginning. */
  async start(bytes: number): Promise<Uint8Array> {
    return (await this.#call({ call: "read", bytes })).data;
  }

  /** ioctl(2) with a structure as its argument. Returns its result, which is not negative. */
  async ioctl(op: number, argument: ArrayBuffer): Promise<number> {
    return (await this.#call({ call: "ioctl", op, data: new Uint8Array(argument) })).result;
  }

  /** fsync(2): also makes the device write its cache. */
  async sync(): Promise<void> {
    await this.#call({ call: "fsync" });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#call({ call: "close" }).catch(() => {}); // the descriptor is closed in any case
    this.#worker.terminate();
  }

  async #call(call: DeviceCall): Promise<Extract<DeviceReply, { result: number }>> {
    if (this.#failure) throw this.#failure;
    this.#worker.postMessage(call);
    const reply = await this.#reply();
    if ("result" in reply) return reply;
    throw new PosixError(reply.errno, `${reply.reason} (${reply.errno})`, "storage");
  }

  #reply(): Promise<DeviceReply> {
    const reply = Promise.withResolvers<DeviceReply>();
    this.#waiting.push(reply);
    return reply.promise;
  }
}
