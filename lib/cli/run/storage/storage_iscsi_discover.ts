// SPDX-License-Identifier: GPL-2.0-or-later
import { directoryOf } from "../../../client/directory.ts";
import { vmNames } from "../../../client/vms.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { amount } from "../../output/human.ts";
import { sanitize } from "../../output/sanitize.ts";
import { printMissing } from "../../views/pool_list.ts";

/** `storage iscsi discover`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const directory = await directoryOf(cluster);
  const wanted = input.string("host");
  const portal = input.required("portal").replace(/^iscsi:\/\/|\/$/g, "");
  const { host, initiator, items, closed, missing } = await cluster.call("POST /iscsi/discoveries", {
    body: { portal, host: wanted === undefined ? undefined : (await directory.host(wanted)).uuid },
  });
  const vmName = vmNames(directory);
  await context.printer.list({
    name: ({ path }) => path,
    columns: [
      { heading: "PATH", text: ({ path }) => path },
      { heading: "SIZE", text: ({ size }) => amount(size), right: true },
      { heading: "WORLD-WIDE NAME", text: ({ name }) => name || "-", spare: 1 },
      { heading: "ALLOWED", text: ({ refusal }) => refusal === "" ? "yes" : "no" },
      { heading: "USED BY", text: ({ vms }) => vms.map(vmName).join(", ") || "-" },
      { heading: "WHY NOT", text: ({ refusal }) => refusal || "-", wide: true },
    ],
    record: (lun) => ({ ...lun, initiator }),
  }, items);
  printMissing(context, missing);
  for (const { target, reason } of closed) {
    context.err.line(sanitize(`The LUNs of ${target} are missing: ${reason}`));
  }
  if (!context.options.quiet) {
    context.err.line(sanitize(`Host ${directory.hostName(host)} has logged in as ${initiator}`));
  }
  return closed.length === 0 ? ExitCode.ok : ExitCode.refused;
}
