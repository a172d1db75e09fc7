// SPDX-License-Identifier: GPL-2.0-or-later
import type { CliFeature } from "../../cli/extension/feature.ts";

export const SEARCH_CLI: CliFeature = {
  commands: [{
    path: ["search"],
    synonyms: ["find"],
    safety: "harmless",
    summary: "Find VMs and other objects by anything that you know of them",
    description:
      "Finds VMs by name, tag, note, address, network, MAC address, disk and UUID, and all other " +
      "objects that have a name. Addresses are compared by value. A snapshot, and a deleted VM that only " +
      "has backups, are found by their whole names.",
    arguments: [{ name: "word", summary: "All of them must occur, in any case", kind: "word", many: true }],
    flags: [{ name: "limit", value: "<number>", summary: "The maximum number (default: 50)" }],
    examples: [{ command: "virtx search web", summary: "All that has to do with web" }],
    load: () => import("./cli/search.ts"),
  }],
};
