// SPDX-License-Identifier: GPL-2.0-or-later
import { hostNames } from "../../../client/hosts.ts";
import { withLatestNames } from "../../../client/stored_names.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import { printTrash } from "../../views/trash_list.ts";

/** `trash list`. */
export async function run(context: Context): Promise<ExitCode> {
  const cluster = await context.cluster();
  const [{ items }, hosts, vms] = await Promise.all([
    cluster.call("GET /trash"),
    cluster.hosts(),
    cluster.vms(),
  ]);
  await printTrash(context, withLatestNames(items, vms), hostNames(hosts));
  return ExitCode.ok;
}
