// SPDX-License-Identifier: GPL-2.0-or-later
import { doEach } from "../../../cli/changes/bulk.ts";
import { selectVms } from "../../../cli/changes/select.ts";
import type { Context } from "../../../cli/core/command.ts";
import type { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";

/** `backup untrack`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const { cluster, vms } = await selectVms(context, input);
  return await doEach({ context, input, cluster, vms }, async (vm, { tracker }) => {
    await tracker.request(
      `Removing the bitmaps of ${vm.name}`,
      (signal) => cluster.call("DELETE /vms/{uuid}/backups/tracking", { uuid: vm.uuid, signal }),
    );
    return { vm, said: "untracked; its next backup is full", operation: undefined, state: "completed" };
  });
}
