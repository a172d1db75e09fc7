// SPDX-License-Identifier: GPL-2.0-or-later
import type { CliFeature } from "../../cli/extension/feature.ts";

export const SUPPORT_BUNDLE_CLI: CliFeature = {
  commands: [{
    path: ["support-bundle"],
    safety: "harmless",
    summary: "Collect the logs and settings of all hosts for a bug report",
    description:
      "Writes a .tar.gz with the versions, doctor reports, problems, settings and logs of all hosts, without " +
      "keys, tokens or passwords. It also works while storage hangs, and names what it could not collect. " +
      "On a host whose virtxd is down, it collects that host alone.",
    arguments: [{ name: "file", summary: "The file to create", kind: "file" }],
    flags: [{
      name: "host",
      value: "<host>",
      kind: "host",
      repeat: true,
      summary: "Only the logs of this host",
    }],
    examples: [{ command: "virtx support-bundle support.tar.gz", summary: "All hosts" }],
    load: () => import("./cli/run.ts"),
  }],
};
