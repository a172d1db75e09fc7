// SPDX-License-Identifier: GPL-2.0-or-later
import { type Preset, PRESET_FLAGS } from "../../model/definition/defaults.ts";
import type { Command } from "../core/command.ts";
import { NEW_VM_FLAGS } from "./vm_definition.ts";

export const PRESET_COMMANDS: readonly Command[] = [
  {
    path: ["preset", "list"],
    summary: "List the presets, with their flags",
    examples: [{ command: "virtx preset list", summary: "All presets" }],
    load: () => import("../run/preset_list.ts"),
  },
  {
    path: ["preset", "set"],
    derives: {
      verbs: ["create", "update", "get"],
      what: "preset",
      missing: "not_found",
      keptFlags: ({ flags }) => new Map(Object.entries(flags as Preset["flags"])),
    },
    summary: "Save vm create flags as a preset",
    description:
      "Anyone can then use them with vm create --preset. A flag on that command line replaces the " +
      "preset's. A preset grants no permissions, and existing VMs do not change with it.",
    arguments: [{ name: "name", summary: "A new name, or that of the preset to replace", kind: "word" }],
    flags: NEW_VM_FLAGS.filter(({ name }) => PRESET_FLAGS.includes(name)),
    examples: [{
      command: "virtx preset set small --cpus 2 --memory 256MiB --disk size=64MiB --net bridge=br0",
      summary: "A size of VMs",
    }],
    load: () => import("../run/preset_set.ts"),
  },
  {
    path: ["preset", "delete"],
    synonyms: ["preset remove"],
    summary: "Delete a preset",
    arguments: [{ name: "name", summary: "Its name", kind: "preset" }],
    examples: [{ command: "virtx preset delete small", summary: "Its VMs stay as they are" }],
    load: () => import("../run/preset_delete.ts"),
  },
];
