// SPDX-License-Identifier: GPL-2.0-or-later
import { findVm } from "../../client/directory.ts";
import type { MigrationVerdict } from "../../model/api.gen.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";
import { VERDICT_VIEW } from "../views/migration.ts";

/** `placement explain`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const vm = await findVm(cluster, input.required("vm"));
  const isOwn = ({ host }: MigrationVerdict) => host === vm.host;
  await context.printer.list({
    name: VERDICT_VIEW.name,
    columns: VERDICT_VIEW.columns.toSpliced(1, 0, {
      heading: "HAS IT",
      text: (one) => isOwn(one) ? "yes" : "",
    }),
    record: (verdict) => ({ ...VERDICT_VIEW.record(verdict), present: isOwn(verdict) }),
  }, (await cluster.call("GET /vms/{uuid}/placement", { uuid: vm.uuid })).items);
  return ExitCode.ok;
}
