// SPDX-License-Identifier: GPL-2.0-or-later
import { selectLun } from "../../../cli/changes/select_lun.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";

/** `storage fence`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const fence = input.required("state") === "on";
  const cluster = await context.cluster();
  const lun = await selectLun(cluster, input.required("lun"));
  const host = lun.hosts.find(({ health }) => health === "ok")?.host ?? "";
  await cluster.call("PUT /storage/{uuid}/fence", { uuid: lun.uuid, body: { fence, host } });
  const said = fence ? "fenced from the next start of its VM" : "every host can write to it";
  context.printer.done({ name: lun.source, uuid: lun.uuid, fence }, `${lun.source}: ${said}`);
  return ExitCode.ok;
}
