// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import { haStatusRecord, haStatusText } from "../../../cli/views/ha_status.ts";

/** `ha status`. */
export async function run(context: Context): Promise<ExitCode> {
  const { printer } = context;
  await printer.one(
    { name: ({ freeze }) => freeze ? "frozen" : "active", record: haStatusRecord },
    await (await context.cluster()).call("GET /ha"),
    (status) => haStatusText(status, { printer, now: context.now() }),
  );
  return ExitCode.ok;
}
