// SPDX-License-Identifier: GPL-2.0-or-later
import { confirm } from "../../../cli/changes/prompt.ts";
import { Tracker } from "../../../cli/changes/tracker.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";

/** `host confirm-dead`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const isUnasked = input.flag("yes");
  const { uuid, name } = await cluster.findHost(input.required("host"));
  const question = `If a guest still runs on ${
    sanitize(name)
  }, its disks may be destroyed. Is that host off?`;
  if (!await confirm(context, question, isUnasked)) return ExitCode.refused;
  await using tracker = await Tracker.start(context, cluster, [name]);
  await tracker.request(
    `Checking for heartbeats of ${name}`,
    (signal) => cluster.call("POST /hosts/{uuid}/confirm-dead", { uuid, signal }),
  );
  if (!context.options.quiet) tracker.printError(`${sanitize(name)}: confirmed dead; its leases are free`);
  context.printer.done({ name, uuid, result: "confirmed dead" });
  return ExitCode.ok;
}
