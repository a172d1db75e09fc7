// SPDX-License-Identifier: GPL-2.0-or-later
import type { Command } from "../core/command.ts";
import { ALL_PROFILES_FLAG, withAllProfiles } from "./common.ts";

export const SEVERITY = { name: "severity", value: "<level>", choices: ["critical", "warning", "info"] };

export const PROBLEM_COMMANDS: readonly Command[] = [
  {
    path: ["problem", "list"],
    summary: "List the problems of the whole cluster, with remedies",
    description: "At a terminal, problems with one cause share a row; -o wide lists each. " +
      "Exits with 0 even if there are problems. For a health check, use virtx cluster status.",
    flags: [{ ...SEVERITY, summary: "Only this severity and worse" }, ALL_PROFILES_FLAG],
    examples: [{ command: "virtx problem list", summary: "The worst first" }],
    load: () => import("../run/problem_list.ts").then(withAllProfiles),
  },
];
