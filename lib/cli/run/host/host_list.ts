// SPDX-License-Identifier: GPL-2.0-or-later
import { hostSettingsIfKnown } from "../../../client/placement.ts";
import { awaitedLater } from "../../../std/background.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import { warningOfUnknown } from "../../core/unknown.ts";
import type { Input } from "../../core/input.ts";
import { sizeOf } from "../../output/units.ts";
import { hostListView } from "../../views/host_list.ts";

/** The prototype's client has sizes in MiB without a unit here. */
const MIB = { bare: true };

/** `host list`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const settings = awaitedLater(hostSettingsIfKnown(cluster, warningOfUnknown(context)));
  const hosts = await cluster.hosts({
    name: input.string("name"),
    cstate: input.string("state"),
    arch: input.string("arch"),
    vendor: input.string("vendor"),
    memoryavailable: sizeOf(input.string("memory"), "--memory", MIB)?.toString(),
    hpavailable: sizeOf(input.string("hp"), "--hp", MIB)?.toString(),
  });
  await context.printer.list(hostListView(context.now(), await settings), hosts);
  return ExitCode.ok;
}
