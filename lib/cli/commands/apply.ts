// SPDX-License-Identifier: GPL-2.0-or-later
import type { Command } from "../core/command.ts";
import { SELECTOR_FLAG, YES_FLAG } from "./common.ts";
import type { CliFeature } from "../extension/feature.ts";

export const applyCommands = (features: readonly CliFeature[]): readonly Command[] => [
  {
    path: ["apply"],
    summary: "Make the cluster match files",
    description:
      "Creates and changes the VMs and other objects that the files declare, in dependency order. " +
      "All files are checked before the first change, and a second run changes nothing. virtx export " +
      "writes such files.",
    arguments: [
      {
        name: "path",
        summary: "YAML, JSON or TOML files, directories, or - for standard input",
        kind: "file",
        many: true,
      },
    ],
    flags: [
      { name: "dry-run", summary: "Only show the differences; exit with 2 if there are any" },
      { name: "prune", summary: "Delete what this stack has created and no longer declares" },
      {
        name: "adopt",
        summary: "Add existing objects to this stack, so that --prune may delete them, and VMs to new teams",
      },
      { name: "stack", value: "<name>", summary: "The stack that these files are a part of" },
      { name: "restore", summary: "Take a missing VM from the trash, even if apply has not pruned it" },
      { name: "no-restore", summary: "Create a missing VM with new disks, even if apply has pruned it" },
      {
        name: "lock-timeout",
        value: "<time>",
        summary: "How long to wait for another apply of this stack; default: 10m",
      },
      {
        name: "force-after",
        value: "<time>",
        summary: "Stop a guest by force if its shutdown takes this long",
      },
      YES_FLAG,
    ],
    examples: [
      { command: "virtx export | virtx apply - --dry-run", summary: "An export has no differences" },
      { command: "virtx apply site.yaml", summary: "Create or correct what the file declares" },
    ],
    async load() {
      const { run } = await import("../run/apply.ts");
      return { run: (context, input) => run(context, input, features) };
    },
  },
  {
    path: ["export"],
    summary: "Write the cluster as files for apply",
    description: "They have no secrets and no disk contents. Exits with 1 if something had to be left out.",
    arguments: [
      {
        name: "directory",
        summary: "A new directory, for one file per object",
        kind: "file",
        optional: true,
      },
    ],
    flags: [
      { name: "kind", value: "<kind>", repeat: true, summary: "Only this kind, such as vm or backup-job" },
      SELECTOR_FLAG,
    ],
    examples: [
      { command: "virtx export cluster", summary: "Everything, into the directory cluster" },
      { command: "virtx export --selector name=web", summary: "Print some VMs" },
    ],
    async load() {
      const { run } = await import("../run/export.ts");
      return { run: (context, input) => run(context, input, features) };
    },
  },
  {
    path: ["schema"],
    summary: "Print the JSON Schema of the files for apply",
    examples: [{ command: "virtx schema > apply.schema.json", summary: "For completion in an editor" }],
    load: () => import("../run/schema.ts"),
  },
];
