// SPDX-License-Identifier: GPL-2.0-or-later
import type { Command } from "../core/command.ts";
import { OPERATION } from "./common.ts";

export const OPERATION_COMMANDS: readonly Command[] = [
  {
    path: ["operation", "list"],
    safety: "harmless",
    summary: "List operations and their results",
    description:
      "Operations are kept for a day. All hosts are asked, and those that do not answer are named.",
    flags: [
      { name: "vm", value: "<vm>", kind: "vm", summary: "Only operations on this VM" },
      { name: "host", value: "<host>", kind: "host", summary: "Only operations of this host" },
      {
        name: "state",
        value: "<state>",
        choices: ["running", "completed", "failed", "cancelled"],
        summary: "Only operations in this state",
      },
      { name: "limit", value: "<number>", summary: "The maximum number (default: 100)" },
    ],
    examples: [
      { command: "virtx operation list", summary: "The latest" },
      { command: "virtx operation list --state failed", summary: "What has failed" },
    ],
    load: () => import("../run/operation_list.ts"),
  },
  {
    path: ["operation", "get"],
    safety: "harmless",
    summary: "Show everything about an operation",
    arguments: [OPERATION],
    examples: [
      { command: "virtx operation get $(virtx operation list --limit 1 -o name)", summary: "The latest one" },
    ],
    load: () => import("../run/operation_get.ts"),
  },
  {
    path: ["operation", "wait"],
    safety: "harmless",
    summary: "Wait until operations have ended, and show their results",
    arguments: [{ ...OPERATION, many: true, summary: "Their ids, or unique prefixes of them" }],
    examples: [
      {
        command: "virtx operation wait $(virtx vm start web1 --no-wait -q)",
        summary: "Start now, and wait later",
      },
    ],
    load: () => import("../run/operation_wait.ts"),
  },
  {
    path: ["operation", "cancel"],
    summary: "Cancel running operations",
    description:
      "After a cancelled migration the VM stays where it is. A cancelled creation is undone. If an " +
      "operation cannot be cancelled, the reason is shown.",
    arguments: [{ ...OPERATION, many: true, summary: "Their ids, or unique prefixes of them" }],
    examples: [
      {
        command: "virtx operation cancel $(virtx operation list --state running -o name)",
        summary: "Cancel everything that is running",
      },
    ],
    load: () => import("../run/operation_cancel.ts"),
  },
];
