// SPDX-License-Identifier: GPL-2.0-or-later
import { readAs } from "../../../client/read.ts";
import { requestFor } from "../../../client/routes.ts";
import { changeEach } from "../../changes/bulk.ts";
import { selectVms } from "../../changes/select.ts";
import type { Context } from "../../core/command.ts";
import type { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { amount } from "../../output/human.ts";

/** `vm sparsify`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const { cluster, vms } = await selectVms(context, input);
  return await changeEach({ context, input, cluster, vms, parallel: 1 }, (vm) => ({
    vm,
    title: `Sparsifying ${vm.name}`,
    ...requestFor("POST /vms/{uuid}/disks/sparsify", { uuid: vm.uuid }),
    done: (result, warning) =>
      `${amount(readAs("Sparsified", result).freed)} freed${warning && `; ${warning}`}`,
    details: (result) => ({ freed: result === undefined ? null : readAs("Sparsified", result).freed }),
    begun: "sparsifying its disks",
  }));
}
