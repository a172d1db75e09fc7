// SPDX-License-Identifier: GPL-2.0-or-later
import { plainFlags } from "../changes/plain_flags.ts";
import { Input } from "../core/input.ts";
import { checkPreset } from "../definition/preset.ts";
import { type Fields, requireNone } from "./kind.ts";
import type { ObjectApi } from "./objects.ts";

export const PRESET: Partial<ObjectApi> = {
  list: async ({ cluster }) => (await cluster.call("GET /defaults")).presets,
  complete({ flags = {} }): Fields {
    const all = new Map(
      Object.entries(Object(flags)).filter(([, value]) => value !== false).map(([flag, value]) => {
        const values = value === true ? [""] : [value].flat();
        if (values.some((one) => typeof one === "object")) {
          requireNone([{ field: `flags.${flag}`, message: "must be written as on the command line" }]);
        }
        return [flag, values.map(String)];
      }),
    );
    // Disks can name pools and images that do not exist yet.
    checkPreset({ ...plainFlags(new Input("apply", new Map(), all)), disk: [], image: undefined });
    return { flags: Object.fromEntries(all) };
  },
};
