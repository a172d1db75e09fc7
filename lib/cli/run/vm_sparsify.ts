// SPDX-License-Identifier: GPL-2.0-or-later
import { looseFields } from "../../std/fields.ts";
import { changeEach } from "../changes/bulk.ts";
import { selectVms } from "../changes/select.ts";
import type { Context } from "../core/command.ts";
import type { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";
import { amount } from "../output/human.ts";

/** `vm sparsify`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const { cluster, vms } = await selectVms(context, input);
  return await changeEach({ context, input, cluster, vms, parallel: 1 }, (vm) => ({
    vm,
    title: `Sparsifying ${vm.name}`,
    method: "POST",
    path: `/vms/${vm.uuid}/disks/sparsify`,
    done: (result, warning) =>
      `${amount(looseFields(result).number("freed") ?? 0)} freed${warning && `; ${warning}`}`,
    details: (result) => ({ freed: looseFields(result).number("freed") ?? null }),
    begun: "sparsifying its disks",
  }));
}
