// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import { manPage } from "../help/man.ts";

/** `man`. */
export async function run({ catalogue, printer, version }: Context): Promise<ExitCode> {
  await printer.text(manPage(catalogue, version));
  return ExitCode.ok;
}
