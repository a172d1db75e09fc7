// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../core/command.ts";
import type { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { showTop } from "../../views/top.ts";
import { HOST_USAGE_VIEW, hostUsage, VM_USAGE_VIEW, vmUsage } from "../../views/usage.ts";

/** `host top`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const [ref, sort, interval] = [input.argument("host"), input.string("sort") ?? "cpu", "2s"];
  if (ref === undefined) {
    const read = () => hostUsage(cluster, sort);
    return await showTop(context, input, { title: "Hosts", view: HOST_USAGE_VIEW, interval, read });
  }
  const { uuid, name } = await cluster.findHost(ref);
  const read = () => vmUsage(cluster, uuid, sort);
  return await showTop(context, input, { title: `VMs on ${name}`, view: VM_USAGE_VIEW, interval, read });
}
