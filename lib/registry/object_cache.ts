// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { logFailure } from "../diagnostics/defect.ts";
import type { Logger } from "../diagnostics/log.ts";
import { replacePrivateFile } from "../posix/private_file.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { Coalescer } from "../std/coalescer.ts";
import { parseIfJson } from "../std/json.ts";

const Entry = z.object({ write: z.string(), spec: z.unknown().optional(), signature: z.string().optional() });

/** The last version of each cluster object that this host has accepted, by its path. Survives restarts. */
export class ObjectCache extends Map<string, z.output<typeof Entry>> implements AsyncDisposable {
  #saves: Coalescer<void> | undefined;

  /** Reads a local file, and keeps it current from then on. A damaged file counts as empty. */
  static async open(file: string, log: Logger): Promise<ObjectCache> {
    const stored = z.array(z.tuple([z.string(), Entry])).safeParse(parseIfJson(await readIfAny(file) ?? ""));
    const cache = new ObjectCache(stored.data);
    const failed = (error: unknown) => logFailure(log, "warn", "cannot cache the cluster objects", error);
    cache.#saves = new Coalescer(() => replacePrivateFile(file, JSON.stringify([...cache])).catch(failed));
    return cache;
  }

  async save(): Promise<void> {
    await this.#saves?.run();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#saves?.idle();
  }
}
