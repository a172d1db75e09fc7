// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../model/error.ts";
import { Tracker } from "../../changes/tracker.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { printCa } from "../../views/ca_status.ts";

/** `ca set`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const names = input.words("host"), auto = input.flag("auto");
  if (auto === (names.length > 0)) throw new VirtxError("invalid", "Specify either host names or --auto");
  const cluster = await context.cluster();
  const hosts = (await cluster.findHosts(names, await cluster.hosts())).map(({ uuid }) => uuid);
  const before = await cluster.call("GET /cluster/ca");
  await using tracker = await Tracker.start(context, cluster, []);
  const status = await tracker.track("Sharing the CA", async (task) => {
    task.stage = { kind: "requested" };
    return await cluster.call("PUT /cluster/ca/holders", { body: auto ? { auto } : { hosts } });
  });
  if (!auto && before.holders.some(({ uuid }) => !hosts.includes(uuid))) {
    tracker.printError("A holder was dropped, so the CA is being rotated. Make a new virtx cluster backup.");
  }
  await printCa(context, status);
  return ExitCode.ok;
}
