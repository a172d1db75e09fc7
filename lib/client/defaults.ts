// SPDX-License-Identifier: GPL-2.0-or-later
import { type Preset, PRESET_FLAGS } from "../model/definition/defaults.ts";
import { VirtxError } from "../model/error.ts";
import { didYouMean } from "../model/suggest.ts";
import type { Cluster } from "./cluster.ts";

/**
 * The flags of a preset.
 * @param coming replaces the one that the cluster has
 * @throws VirtxError not_found; invalid: it has another flag, which could make this client read a file
 */
export async function presetFlags(
  cluster: Cluster,
  name: string,
  coming?: Preset,
): Promise<ReadonlyMap<string, readonly string[]>> {
  const presets = coming ? [coming] : (await cluster.call("GET /defaults")).presets;
  const flags = presets.find((preset) => preset.name === name)?.flags;
  if (flags === undefined) {
    const hint = didYouMean(name, presets.map((preset) => preset.name)) || "; see virtx preset list";
    throw new VirtxError("not_found", `There is no preset "${name}"${hint}`);
  }
  const other = Object.keys(flags).find((flag) => !PRESET_FLAGS.includes(flag));
  if (other === undefined) return new Map(Object.entries(flags));
  throw new VirtxError(
    "invalid",
    `Cannot use preset "${name}": this client takes no --${other} from a preset`,
  );
}
