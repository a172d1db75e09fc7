// SPDX-License-Identifier: GPL-2.0-or-later
import { hostNames } from "../../../client/hosts.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import { isForPeople } from "../../../cli/output/format.ts";
import { FENCE_DEVICE_VIEW } from "./fence_list.ts";
import { byName } from "../../../std/by_name.ts";

/** `host fence list`. */
export async function run(context: Context): Promise<ExitCode> {
  const cluster = await context.cluster();
  const [hosts, { items: devices }] = await Promise.all([
    cluster.hosts(),
    cluster.call("GET /fence-devices"),
  ]);
  const hostName = hostNames(hosts);
  const rows = devices.map((device) => ({ ...device, name: hostName(device.host) }))
    .sort(byName);
  const { format, quiet } = context.options;
  if (rows.length === 0 && isForPeople(format) && !quiet) context.err.line("No fence devices.");
  else await context.printer.list(FENCE_DEVICE_VIEW, rows);
  return ExitCode.ok;
}
