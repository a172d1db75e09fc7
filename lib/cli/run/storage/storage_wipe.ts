// SPDX-License-Identifier: GPL-2.0-or-later
import { requestFor } from "../../../client/routes.ts";
import { changeEach } from "../../changes/bulk.ts";
import { confirm } from "../../changes/prompt.ts";
import { selectLun } from "../../changes/select_lun.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { sanitize } from "../../output/sanitize.ts";
import { sizeOf } from "../../output/units.ts";
import { sizeText } from "../../views/pool_words.ts";

/** `storage wipe`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const options = { mode: input.string("mode") ?? "zero", partitioned: input.flag("partitioned") };
  const rate = sizeOf(input.string("rate"), "--rate") ?? 0;
  const cluster = await context.cluster();
  const lun = await selectLun(cluster, input.required("lun"));
  const wanted = input.string("host");
  const host = wanted !== undefined
    ? (await cluster.findHost(wanted)).uuid
    : (lun.guard === "host" ? lun.assigned : undefined) ??
      lun.hosts.find(({ health }) => health === "ok")?.host;
  const question = sanitize(
    `Destroy all data on LUN ${lun.source} (${lun.name}, ${sizeText(lun.capacity)})?`,
  );
  if (!await confirm(context, question, input.flag("yes"))) return ExitCode.refused;
  return await changeEach({ context, input, cluster, vms: [{ uuid: lun.uuid, name: lun.source }] }, (vm) => ({
    vm,
    title: `Wiping ${vm.name}`,
    ...requestFor("POST /storage/{uuid}/wipe", {
      uuid: vm.uuid,
      body: { ...options, rate, host: host ?? "" },
    }),
    done: () => "wiped",
    begun: "wiping",
  }));
}
