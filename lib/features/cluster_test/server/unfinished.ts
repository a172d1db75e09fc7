// SPDX-License-Identifier: GPL-2.0-or-later
import { replacePrivateFile } from "../../../posix/private_file.ts";
import { readIfAny } from "../../../posix/read_if_any.ts";
import { parseIfJson } from "../../../std/json.ts";
import { Mutex } from "../../../std/mutex.ts";
import { Uuid } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";

const Entries = z.array(z.object({ id: Uuid, started: z.number() }));
type Entries = Readonly<z.output<typeof Entries>>;

/** This host's tests that may have left something. The list is on its own disk, and survives a power cut. */
export class UnfinishedTests {
  readonly #turn = new Mutex();
  #entries: Entries | undefined;

  constructor(private readonly path: string) {}

  async all(): Promise<Entries> {
    if (this.#entries) return this.#entries;
    const stored = Entries.safeParse(parseIfJson(await readIfAny(this.path) ?? ""));
    return this.#entries ??= stored.data ?? [];
  }

  async add(id: string, started: number): Promise<void> {
    await this.#edit((entries) => [...entries, { id, started }]);
  }

  async remove(id: string): Promise<void> {
    await this.#edit((entries) => entries.filter((entry) => entry.id !== id));
  }

  async #edit(change: (entries: Entries) => Entries): Promise<void> {
    await this.#turn.run(async () => {
      const entries = change(await this.all());
      await replacePrivateFile(this.path, JSON.stringify(entries));
      this.#entries = entries;
    });
  }
}
