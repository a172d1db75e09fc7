// SPDX-License-Identifier: GPL-2.0-or-later
import { findVm } from "../../../client/directory.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { guestText } from "../../views/guest.ts";

/** `vm guest get`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const vm = await findVm(cluster, input.required("vm"));
  await context.printer.one(
    {
      name: () => vm.name,
      record: (guest) => ({ uuid: vm.uuid, name: vm.name, ...guest, noagent: guest.noagent ?? null }),
    },
    await cluster.call("GET /vms/{uuid}/guest", { uuid: vm.uuid }),
    (guest) => guestText(guest, context.printer),
  );
  return ExitCode.ok;
}
