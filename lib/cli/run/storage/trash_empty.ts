// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../model/error.ts";
import { doEach } from "../../changes/bulk.ts";
import { confirm } from "../../changes/prompt.ts";
import { selectTrash } from "../../changes/select.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { nameList } from "../../output/human.ts";

/** `trash empty`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const words = input.words("entry");
  const all = input.flag("all");
  if (all === words.length > 0) throw new VirtxError("invalid", "Specify trash entries, or use --all");
  const cluster = await context.cluster();
  const { items } = await cluster.call("GET /trash");
  const vms = await selectTrash(cluster, all ? items.map(({ id }) => id) : words, items);
  if (vms.length === 0) {
    if (!context.options.quiet) context.err.line("The trash is empty.");
    return ExitCode.ok;
  }
  const question = `Permanently delete ${nameList(vms)} from the trash?`;
  if (!await confirm(context, question, input.flag("yes"))) return ExitCode.refused;
  return await doEach({ context, input, cluster, vms }, async (vm, { tracker }) => {
    const query = { force: input.flag("force") || undefined };
    await tracker.request(
      `Emptying ${vm.name}`,
      (signal) => cluster.call("DELETE /trash/{uuid}", { uuid: vm.id, query, signal }),
    );
    return { vm, said: "removed for good", operation: undefined, state: "completed" };
  });
}
