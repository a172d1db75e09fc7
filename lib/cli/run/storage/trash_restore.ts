// SPDX-License-Identifier: GPL-2.0-or-later
import type { RestoredVm } from "../../../model/api.gen.ts";
import { HostState } from "../../../model/enums.ts";
import { doEach } from "../../changes/bulk.ts";
import { selectTrash } from "../../changes/select.ts";
import type { Context } from "../../core/command.ts";
import type { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { counted } from "../../output/human.ts";

/** `trash restore`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const wanted = input.string("host");
  const given = wanted === undefined ? undefined : (await cluster.findHost(wanted)).uuid;
  // By default a VM is restored on the host that deleted it, because that has its passwords.
  const active = (await cluster.hosts()).filter(({ cstate }) => cstate === HostState.active);
  const vms = await selectTrash(cluster, input.words("entry"), (await cluster.call("GET /trash")).items);
  return await doEach({ context, input, cluster, vms }, async (vm, { tracker }) => {
    const host = given ?? active.find(({ uuid }) => uuid === vm.host)?.uuid ?? "";
    const restored = await tracker.request(
      `Restoring ${vm.name}`,
      (signal) => cluster.call("POST /trash/{uuid}/restore", { uuid: vm.id, body: { host }, signal }),
    );
    const details = { vmuuid: vm.vm, files: restored.files };
    return { vm, said: wordsFor(restored), operation: undefined, state: "completed", details };
  });
}

function wordsFor({ vm, files, warnings }: RestoredVm): string {
  const what = vm === "" ? "" : "defined again, with ";
  return [`restored: ${what}${counted(files.length, "file")}`, ...warnings].join("; ");
}
