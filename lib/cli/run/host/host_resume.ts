// SPDX-License-Identifier: GPL-2.0-or-later
import { beginResume } from "../../../client/drains.ts";
import { hostNames } from "../../../client/hosts.ts";
import { followDrain, printDrain, unlessPrototype } from "../../changes/drain.ts";
import type { Context } from "../../core/command.ts";
import type { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";

/** `host resume`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const hosts = await cluster.hosts();
  const host = await cluster.findHost(input.required("host"), hosts);
  const followed = { context, cluster, host, hostName: hostNames(hosts) };
  const status = await beginResume(cluster, host.uuid, !input.flag("stay")).catch(unlessPrototype(host));
  return await printDrain(followed, input.flag("no-wait") ? status : await followDrain(followed, status));
}
