// SPDX-License-Identifier: GPL-2.0-or-later
import { type HostItem, hostNames } from "../../../client/hosts.ts";
import { hostSettingsIfKnown } from "../../../client/placement.ts";
import { requestFor } from "../../../client/routes.ts";
import { hostStateText, isInOrder } from "../../../client/words.ts";
import type { Drain, RollingReboot } from "../../../model/api.gen.ts";
import { type DrainOptions, newDrain } from "../../../model/cluster/drain.ts";
import { VirtxError } from "../../../model/error.ts";
import { ownAddresses } from "../../../posix/this_machine.ts";
import { drainOptions, followDrain, printDrain, unlessPrototype } from "../../changes/drain.ts";
import { confirm } from "../../changes/prompt.ts";
import {
  awaitReboot,
  beginReboot,
  hasBegun,
  printReboot,
  rebootSummary,
  stopReboot,
} from "../../changes/rolling_reboot.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { nameList } from "../../output/human.ts";
import { sanitize } from "../../output/sanitize.ts";
import { drainView } from "../../views/drain.ts";

const SETTINGS_MS = 30_000;

/** `cluster reboot`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const { purpose: _purpose, reboot: _reboot, ...settings } = drainOptions(input);
  const options = { ...settings, purpose: "upgrade", reboot: true } as const;
  const cluster = await context.cluster();
  if (input.flag("cancel")) await cluster.change(requestFor("DELETE /cluster/reboot"));
  if (input.flag("cancel") || input.flag("status")) {
    return await printReboot(context, await cluster.call("GET /cluster/reboot"));
  }
  let unknown: string | undefined;
  const [all, hostSettings] = await Promise.all([
    cluster.hosts(),
    hostSettingsIfKnown(cluster, (_, why) => unknown = why, SETTINGS_MS),
  ]);
  if (unknown !== undefined && input.words("host").length === 0) {
    throw new VirtxError("unavailable", `Cannot tell which hosts are in maintenance: ${unknown}`);
  }
  const hostName = hostNames(all);
  const named = await cluster.findHosts(input.words("host"), all);
  const addresses = ownAddresses().map(({ address }) => address.includes(":") ? `[${address}]` : address);
  const isHere = ({ api }: HostItem) => addresses.includes(URL.parse(api)?.hostname ?? "");
  const hosts = [...new Set(named.length > 0 ? named : all)].sort((a, b) =>
    Number(isHere(a)) - Number(isHere(b))
  );

  // Nothing is begun that is known to stop half-way.
  for (const host of hosts) {
    const why = !isInOrder(host)
      ? `it is ${hostStateText(host)}`
      : named.length === 0 && hostSettings.get(host.uuid)?.maintenance &&
        "it is in maintenance, which a rolling reboot would end";
    if (why) {
      throw new VirtxError("conflict", `Cannot reboot host "${host.name}": ${why}; name the hosts to reboot`);
    }
    const { vms } = await cluster.call("POST /hosts/{uuid}/drain?dry_run=true", {
      uuid: host.uuid,
      body: options,
    }).catch(unlessPrototype(host));
    const notable = vms.filter(({ state }) => state !== "moved" && state !== "off");
    if (notable.length > 0) {
      context.err.write(await context.printer.table(drainView(hostName, "WOULD BE"), notable));
    }
    if (notable.some(({ state }) => state === "stayed")) {
      throw new VirtxError(
        "conflict",
        `Cannot reboot host "${host.name}": guests would stay there; nothing was done`,
      );
    }
  }
  if (
    !await confirm(context, `Reboot ${sanitize(nameList(hosts))}, one after the other?`, input.flag("yes"))
  ) {
    return ExitCode.refused;
  }

  const uuids = hosts.map(({ uuid }) => uuid);
  // Then even SIGKILL ends the sequence.
  const attended = !input.flag("no-wait");
  const body = { ...settings, hosts: uuids, endmaintenance: named.length > 0, attended };
  const reboot = await beginReboot(context, cluster, body);
  if (!attended && !context.signal.aborted) return await printReboot(context, reboot);

  const stopAt = (position: number, code: ExitCode): ExitCode => {
    const rest = hosts.slice(position);
    if (rest.length > 0) context.err.line(`Not rebooted: ${sanitize(nameList(rest))}.`);
    return code;
  };
  const stopped = (ended: RollingReboot, position: number): ExitCode => {
    context.err.line(rebootSummary(ended));
    return stopAt(position, ExitCode.refused);
  };
  try {
    context.signal.throwIfAborted();
    for (const [position, host] of hosts.entries()) {
      const now = await awaitReboot(
        context,
        cluster,
        reboot,
        (now) => hasBegun(now, host.uuid),
        position + 1,
      );
      if (!hasBegun(now, host.uuid)) return stopped(now, position);
      if (!context.options.quiet) {
        context.err.line(`${sanitize(host.name)} is draining (${position + 1} of ${hosts.length})`);
      }
      const followed = { context, cluster, host, hostName };
      const begun = justBegun(now, options);
      const status = await followDrain(followed, begun, ({ phase }) => phase === "rebooting" && isHere(host));
      const code = await printDrain(followed, status);
      if (code !== ExitCode.ok) return stopAt(position + 1, code);
      if (status.phase === "rebooting") return code;
    }
    const ended = await awaitReboot(context, cluster, reboot);
    return ended.state === "failed" ? stopped(ended, hosts.length) : ExitCode.ok;
  } catch (error) {
    await stopReboot(context, cluster, reboot);
    throw error;
  }
}

/** Stands in for the first report of a drain, since its host may be rebooting already. */
function justBegun({ by, started }: RollingReboot, options: DrainOptions): Drain {
  return { ...newDrain(options, by, started), vms: [], guests: [] };
}
