// SPDX-License-Identifier: GPL-2.0-or-later
import { beginDrain } from "../../../client/drains.ts";
import { hostNames } from "../../../client/hosts.ts";
import { drainOptions, followDrain, printDrain, unlessPrototype } from "../../changes/drain.ts";
import { canAsk, confirm } from "../../changes/prompt.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { isForPeople } from "../../output/format.ts";
import { sanitize } from "../../output/sanitize.ts";
import { drainView } from "../../views/drain.ts";

/** `host drain`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const options = drainOptions(input);
  const cluster = await context.cluster();
  const hosts = await cluster.hosts();
  const isUnasked = input.flag("yes");
  const host = await cluster.findHost(input.required("host"), hosts);
  const followed = { context, cluster, host, hostName: hostNames(hosts) };
  const isAsked = !isUnasked && canAsk(context);
  if (!input.flag("status") && (input.flag("dry-run") || isAsked)) {
    const { vms } = await cluster.call("POST /hosts/{uuid}/drain?dry_run=true", {
      uuid: host.uuid,
      body: options,
    }).catch(unlessPrototype(host));
    const view = drainView(followed.hostName, "WOULD BE");
    if (vms.length === 0 && isForPeople(context.options.format)) {
      context.err.line(`${sanitize(host.name)} has no VMs.`);
    } else if (input.flag("dry-run")) await context.printer.list(view, vms);
    else context.out.write(await context.printer.table(view, vms));
    if (input.flag("dry-run")) {
      return vms.some(({ state }) => state === "stayed") ? ExitCode.refused : ExitCode.ok;
    }
  }
  if (!input.flag("status") && (isAsked || options.shutdown || options.force || options.reboot)) {
    const question = `Drain ${options.reboot ? "and reboot " : ""}host ${sanitize(host.name)}?`;
    if (!await confirm(context, question, isUnasked)) return ExitCode.refused;
  }
  const status = input.flag("status")
    ? await cluster.call("GET /hosts/{uuid}/drain", { uuid: host.uuid })
    : await beginDrain(cluster, host.uuid, options).catch(unlessPrototype(host));
  return await printDrain(followed, input.flag("no-wait") ? status : await followDrain(followed, status));
}
