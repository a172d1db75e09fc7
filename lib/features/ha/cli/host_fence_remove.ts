// SPDX-License-Identifier: GPL-2.0-or-later
import { isUuid } from "../../../model/uuid.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";

/** `host fence remove`. A host that was removed from the cluster is named by its UUID. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const ref = input.required("host");
  const { uuid, name } = isUuid(ref) ? { uuid: ref, name: ref } : await cluster.findHost(ref);
  await cluster.call("DELETE /hosts/{uuid}/fence-device", { uuid });
  context.printer.done({ name, uuid }, `${name}: fence device removed`);
  return ExitCode.ok;
}
