// SPDX-License-Identifier: GPL-2.0-or-later
import { PosixError } from "../../../posix/errno.ts";
import type { Libc } from "../../../posix/libc.ts";

/** Reads sysfs, where devices vanish and drivers refuse attributes. What cannot be read is empty. */
export class Sysfs {
  constructor(readonly libc: Libc, readonly root: string = "/sys") {}

  names(path: string): readonly string[] {
    return this.libc.kernelNames(`${this.root}/${path}`).toSorted();
  }

  text(path: string): string {
    try {
      return this.libc.readKernelFile(`${this.root}/${path}`).trim();
    } catch (error) {
      if (error instanceof PosixError) return "";
      throw error;
    }
  }

  /** For attributes that lock or query the device. */
  async slowText(path: string): Promise<string> {
    return (await this.libc.readSlowAttribute(`${this.root}/${path}`))?.trim() ?? "";
  }

  /** The components of a link's target. That of a device names all its parents. */
  target(path: string): readonly string[] {
    return this.libc.kernelLink(`${this.root}/${path}`)?.split("/") ?? [];
  }
}
