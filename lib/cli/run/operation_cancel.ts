// SPDX-License-Identifier: GPL-2.0-or-later
import { doEach } from "../changes/bulk.ts";
import { selectOperations } from "../changes/select.ts";
import type { Context } from "../core/command.ts";
import type { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";

/** `operation cancel`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const ids = await selectOperations(cluster, input.words("operation"));
  const vms = [...new Set(ids)].map((id) => ({ uuid: id, name: id }));
  return await doEach({ context, input, cluster, vms }, async (operation, { tracker }) => {
    const { uuid: id } = operation;
    await tracker.request(
      `Cancelling ${id}`,
      (signal) => cluster.call("DELETE /operations/{uuid}", { uuid: id, signal }),
    );
    return { vm: operation, said: "cancelled", operation: id, state: "completed" };
  });
}
