// SPDX-License-Identifier: GPL-2.0-or-later
import { Tracker } from "../../changes/tracker.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";

/** `cluster rekey`. */
export async function run(context: Context): Promise<ExitCode> {
  const cluster = await context.cluster();
  await using tracker = await Tracker.start(context, cluster, []);
  await tracker.track("Rotating the Serf key", async (task) => {
    task.stage = { kind: "requested" };
    await cluster.call("POST /cluster/gossip-key");
  });
  if (!context.options.quiet) tracker.printError("All hosts use a new key.");
  context.printer.done({ name: "gossip-key", result: "rotated" });
  return ExitCode.ok;
}
