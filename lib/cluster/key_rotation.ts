// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { readPrivateFile, replacePrivateFile } from "../posix/private_file.ts";
import { parseIfJson } from "../std/json.ts";

const FORMAT = 1;

const Stored = z.object({
  format: z.literal(FORMAT),
  /**
   * When the current key was made, in UTC milliseconds, or 0 if it was never replaced. Hosts that were
   * removed up to this time do not know it.
   */
  replaced: z.int(),
  /** The new key of a replacement that is not finished. */
  next: z.string().optional(),
  /** When that key was made. A stored file may lack it. */
  made: z.int().optional(),
});

/** The progress of replacing the key that encrypts gossip. */
export type KeyRotation = Omit<z.output<typeof Stored>, "format">;

/** Remembers a replacement of the key of gossip, in a local file for root alone. */
export class KeyRotationFile {
  readonly #path: string;

  constructor(path: string) {
    this.#path = path;
  }

  /** @throws VirtxError invalid if others may read the file; unavailable */
  async read(): Promise<KeyRotation> {
    const stored = Stored.safeParse(parseIfJson(await readPrivateFile(this.#path) ?? "")).data;
    return stored ?? { replaced: 0 }; // if the file is damaged, the key is only replaced once more
  }

  /** Stores it durably. */
  async write(rotation: KeyRotation): Promise<void> {
    await replacePrivateFile(this.#path, JSON.stringify({ format: FORMAT, ...rotation }) + "\n");
  }
}
