// SPDX-License-Identifier: GPL-2.0-or-later
import type { Command, Flag } from "../../cli/core/command.ts";
import type { CliFeature } from "../../cli/extension/feature.ts";
import { HISTORY_RANGES } from "../../model/history.ts";

const RANGE_FLAG: Flag = {
  name: "range",
  value: "<range>",
  choices: HISTORY_RANGES,
  summary: "How far back (default: day)",
};

function command(
  noun: "vm" | "host" | "storage" | "cluster",
): Pick<Command, "path" | "safety" | "description" | "flags" | "load"> {
  return {
    path: [noun, "history"],
    safety: "harmless",
    description: "Each point is an average: over a minute for an hour, up to a day for a year. PEAK is the " +
      "highest point. -o wide lists all points, and -o json has them too.",
    flags: [RANGE_FLAG],
    load: async () => ({ run: (await import("./cli/history.ts")).RUNNERS[noun] }),
  };
}

export const HISTORY_CLI: CliFeature = {
  commands: [
    {
      ...command("vm"),
      before: "vm disks",
      summary: "Show up to a year of a VM's load",
      arguments: [{ name: "vm", summary: "Name or UUID", kind: "vm" }],
      examples: [{ command: "virtx vm history web1 --range month", summary: "Last month's load" }],
    },
    {
      ...command("host"),
      summary: "Show up to a year of a host's load",
      arguments: [{ name: "host", summary: "Name or UUID", kind: "host" }],
      examples: [{ command: "virtx host history virt1 --range week", summary: "Last week's load" }],
    },
    {
      ...command("storage"),
      before: "storage add",
      summary: "Show up to a year of a pool's usage, and when it will be full",
      arguments: [{ name: "pool", summary: "Its path or UUID", kind: "storage" }],
      flags: [RANGE_FLAG, {
        name: "host",
        value: "<host>",
        kind: "host",
        summary: "The host, for a local pool",
      }],
      examples: [{ command: "virtx storage history /vms --range year", summary: "How it has grown" }],
    },
    {
      ...command("cluster"),
      summary: "Show up to a year of the cluster's load",
      examples: [{ command: "virtx cluster history --range month -o json", summary: "For a report" }],
    },
  ],
};
