// SPDX-License-Identifier: GPL-2.0-or-later
import { isPathPattern } from "../../../model/storage/device_pattern.ts";
import { confirm } from "../../changes/prompt.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { sanitize } from "../../output/sanitize.ts";

/** `storage allow`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const patterns = input.words("lun");
  const cluster = await context.cluster();
  if (patterns.length === 0) {
    const { items: allowed } = await cluster.call("GET /devices/allowed");
    await context.printer.list(
      {
        name: (pattern) => pattern,
        columns: [{ heading: "LUN", text: (pattern) => pattern }],
        record: (pattern) => ({ lun: pattern }),
      },
      allowed,
    );
    return ExitCode.ok;
  }
  const paths = patterns.filter(isPathPattern);
  if (paths.length > 0) {
    const question =
      `VMs migrate to any host that has ${sanitize(paths.join(", "))}. If another device is there, ` +
      "it is destroyed. Is it the same device on every host?";
    if (!await confirm(context, question, input.flag("yes"))) return ExitCode.refused;
  }
  for (const pattern of patterns) {
    await cluster.call("PUT /devices/allowed/{name}", { name: pattern });
    const isPortal = /^iscsi:\/\/[^/]+\/?$/.test(pattern);
    const effect = isPortal ? "VMs may use those of its LUNs that are allowed, too" : "VMs may use it";
    context.printer.done({ name: pattern }, `${pattern}: ${effect}`);
  }
  return ExitCode.ok;
}
