// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import type { Defaults, Preset } from "../model/defaults.ts";
import type { Mode } from "../model/dry_run.ts";
import { VirtxError } from "../model/error.ts";
import type { Tree } from "../posix/tree.ts";
import { byName } from "../std/by_name.ts";
import { Generations } from "./generations.ts";

/** Fields of later versions are kept. */
const DefaultsSchema = z.looseObject({
  presets: z.array(z.looseObject({ name: z.string(), flags: z.record(z.string(), z.array(z.string())) })),
  catalogue: z.string(),
  offers: z.array(z.string()).optional(),
});

/** A cluster has one such record. */
const KEY = "00000000-0000-0000-0000-000000000000";
const NONE: Defaults = { presets: [], catalogue: "" };
const PRESETS_MAX = 100;
const OFFERS_MAX = 50;

/** The presets and the catalogue, on the shared storage. Errors: those of {@link Generations}. */
export class DefaultsRecord {
  readonly #records: Generations<Defaults>;

  constructor(tree: Tree) {
    const place = { tree, directory: ".virtxd/defaults" };
    this.#records = new Generations<Defaults>({ ...place, schema: DefaultsSchema, called: "the defaults" });
  }

  async read(): Promise<Defaults> {
    return (await this.#records.read(KEY))?.value ?? NONE;
  }

  /** Makes or replaces one. @throws VirtxError conflict: there are too many */
  async setPreset(preset: Preset, mode?: Mode): Promise<void> {
    await this.#change(({ presets }) => {
      const others = presets.filter(({ name }) => name !== preset.name);
      if (others.length < PRESETS_MAX) return { presets: [...others, preset].sort(byName) };
      throw new VirtxError(
        "conflict",
        `Cannot set preset "${preset.name}": there are ${PRESETS_MAX} already`,
      );
    }, mode);
  }

  /** @throws VirtxError not_found */
  async deletePreset(name: string, mode?: Mode): Promise<void> {
    await this.#change(({ presets }) => {
      const others = presets.filter((preset) => preset.name !== name);
      if (others.length < presets.length) return { presets: others };
      throw new VirtxError("not_found", `Cannot delete preset "${name}": there is none`);
    }, mode);
  }

  /** @param catalogue its URL, or empty for none */
  async setCatalogue(catalogue: string, mode?: Mode): Promise<void> {
    await this.#change(() => ({ catalogue }), mode);
  }

  /** @throws VirtxError conflict: there are too many */
  async offer(pattern: string, mode?: Mode): Promise<void> {
    await this.#change(({ offers = [] }) => {
      const others = offers.filter((offer) => offer !== pattern);
      if (others.length < OFFERS_MAX) return { offers: [...others, pattern].sort() };
      throw new VirtxError("conflict", `Cannot offer "${pattern}": the limit is ${OFFERS_MAX} offers; use *`);
    }, mode);
  }

  /** @throws VirtxError not_found */
  async withdraw(pattern: string, mode?: Mode): Promise<void> {
    await this.#change(({ offers = [] }) => {
      if (offers.includes(pattern)) return { offers: offers.filter((offer) => offer !== pattern) };
      throw new VirtxError("not_found", `Cannot withdraw "${pattern}": there is no such offer`);
    }, mode);
  }

  /** @param edit is called again if another host was faster */
  async #change(edit: (now: Defaults) => Partial<Defaults>, { isDryRun }: Mode = {}): Promise<void> {
    if (isDryRun) return void edit(await this.read());
    await this.#records.update(KEY, (now) => {
      const before = now?.value ?? NONE;
      return Promise.resolve({ value: { ...before, ...edit(before) } });
    });
  }
}
