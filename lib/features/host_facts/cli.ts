// SPDX-License-Identifier: GPL-2.0-or-later
import { HOST, VM } from "../../cli/commands/common.ts";
import type { Flag } from "../../cli/core/command.ts";
import type { CliFeature } from "../../cli/extension/feature.ts";
import { DEFAULT_LOG_LINES, MAX_LOG_LINES } from "./model/logs.ts";

const LINES_FLAG: Flag = {
  name: "lines",
  short: "n",
  value: "<number>",
  summary: `How many of the last lines, up to ${MAX_LOG_LINES} (default: ${DEFAULT_LOG_LINES})`,
};

export const HOST_FACTS_CLI: CliFeature = {
  hostDetails: async (...args) => (await import("./cli/host_details.ts")).factsDetails(...args),
  commands: [
    {
      path: ["host", "log"],
      synonyms: ["host logs"],
      before: "host invite",
      safety: "harmless",
      summary: "Show the log of virtxd on a host",
      description: "For administrators. Credentials are redacted.",
      arguments: [HOST],
      flags: [LINES_FLAG, {
        name: "level",
        value: "<level>",
        choices: ["debug", "info", "warn", "error"],
        summary: "The lowest level to show: debug, info, warn or error",
      }],
      examples: [{ command: "virtx host log virt1 --level warn", summary: "Its warnings and errors" }],
      load: async () => ({ run: (await import("./cli/logs.ts")).hostLog }),
    },
    {
      path: ["vm", "qemu-log"],
      safety: "harmless",
      summary: "Show the log of a VM's QEMU",
      description: "From the VM's present host, for administrators. Credentials are redacted.",
      arguments: [VM],
      flags: [LINES_FLAG],
      examples: [{ command: "virtx vm qemu-log web1 -n 20", summary: "Why QEMU has ended" }],
      load: async () => ({ run: (await import("./cli/logs.ts")).qemuLog }),
    },
  ],
};
