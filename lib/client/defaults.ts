// SPDX-License-Identifier: GPL-2.0-or-later
import { type Defaults, PRESET_FLAGS } from "../model/defaults.ts";
import { VirtxError } from "../model/error.ts";
import { didYouMean } from "../model/suggest.ts";
import { fieldsOf } from "./fields.ts";
import type { Server } from "./server.ts";

/** The presets and the catalogue of the cluster. */
export async function getDefaults(server: Server): Promise<Defaults> {
  const defaults = fieldsOf((await server.request("GET", "/defaults")).body, "the defaults");
  const presets = defaults.list("presets").map((preset) => {
    const flags = preset.object("flags");
    const names = Object.keys(Object(preset.raw("flags")));
    return {
      name: preset.text("name"),
      flags: Object.fromEntries(names.map((name) => [name, flags.texts(name)])),
    };
  });
  return { presets, catalogue: defaults.text("catalogue"), offers: defaults.textsOr("offers", undefined) };
}

/**
 * The flags of a preset.
 * @throws VirtxError not_found; invalid: it has another flag, which could make this client read a file
 */
export async function presetFlags(
  server: Server,
  name: string,
): Promise<ReadonlyMap<string, readonly string[]>> {
  const { presets } = await getDefaults(server);
  const flags = presets.find((preset) => preset.name === name)?.flags;
  if (flags === undefined) {
    const hint = didYouMean(name, presets.map((preset) => preset.name)) || "; virtx preset list shows them";
    throw new VirtxError("not_found", `There is no preset "${name}"${hint}`);
  }
  const other = Object.keys(flags).find((flag) => !PRESET_FLAGS.includes(flag));
  if (other === undefined) return new Map(Object.entries(flags));
  throw new VirtxError(
    "invalid",
    `Cannot use preset "${name}": this client takes no --${other} from a preset`,
  );
}
