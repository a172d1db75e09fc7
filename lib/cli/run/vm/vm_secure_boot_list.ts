// SPDX-License-Identifier: GPL-2.0-or-later
import { secureBootOf, type VmSecureBoot } from "../../../client/secure_boot.ts";
import { selectVms } from "../../changes/select.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";

/** `vm secure-boot list`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const isChosen = input.words("vm").length > 0 || input.flag("selector");
  const vms = await secureBootOf(
    cluster,
    isChosen ? (await selectVms(context, input)).vms : await cluster.vms(),
  );
  await context.printer.list<VmSecureBoot>({
    name: ({ name }) => name,
    columns: [
      { heading: "VM", text: ({ name }) => name },
      { heading: "SECURE BOOT", text: ({ state }) => state },
      {
        heading: "MISSING",
        text: (vm) => vm.error ?? (vm.missing.join(", ") || "-"),
        minWidth: 12,
        wraps: true,
      },
    ],
    record: (vm) => ({ ...vm }),
  }, vms.filter(({ state }) => isChosen || state !== "off"));
  return vms.some(({ error }) => error) ? ExitCode.refused : ExitCode.ok;
}
