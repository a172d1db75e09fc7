// SPDX-License-Identifier: GPL-2.0-or-later
import type { Drain, DrainedVm } from "../../model/cluster/drain.ts";
import { errorMessage, VirtxError } from "../../model/error.ts";
import { readPrivateFile, replacePrivateFile } from "../../posix/private_file.ts";
import { Coalescer } from "../../std/coalescer.ts";
import { parseIfJson } from "../../std/json.ts";
import { DrainSchema } from "../../wire/drains.ts";

/**
 * The last drain of this host, in a file on its own disk. It is not on the shared storage, because it orders
 * shutdowns and reboots, which nobody who can only write there may do.
 */
export class DrainFile {
  readonly #path: string;
  #drain: Drain | undefined;
  readonly #writes = new Coalescer<"all">(() => replacePrivateFile(this.#path, JSON.stringify(this.#drain)));

  private constructor(path: string, drain: Drain | undefined) {
    this.#path = path;
    this.#drain = drain;
  }

  /** @throws VirtxError if the file is there and cannot be used */
  static async open(path: string): Promise<DrainFile> {
    const text = await readPrivateFile(path);
    if (text === undefined) return new DrainFile(path, undefined);
    const { success, data } = DrainSchema.safeParse(parseIfJson(text));
    if (success) return new DrainFile(path, data);
    throw new VirtxError(
      "conflict",
      `${path} is damaged, or of a later version; remove it to forget the last drain`,
    );
  }

  get drain(): Drain | undefined {
    return this.#drain;
  }

  /** Shows the drain at once. It is on the disk when this resolves. @throws VirtxError unavailable */
  async write(drain: Drain): Promise<void> {
    this.#drain = drain;
    try {
      await this.#writes.run("all");
    } catch (cause) {
      throw new VirtxError("unavailable", `Cannot write ${this.#path}: ${errorMessage(cause)}`, { cause });
    }
  }
}

/** A drain in which these entries replace those of their VMs, or are added. */
export function withVms(drain: Drain, vms: readonly DrainedVm[]): Drain {
  return { ...drain, vms: [...new Map([...drain.vms, ...vms].map((entry) => [entry.vm, entry])).values()] };
}
