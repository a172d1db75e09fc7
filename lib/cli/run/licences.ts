// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";

/** The build puts it beside the program's other files (scripts/build/bundle.ts). */
const NOTICES = "licences.js";

/** `licences`. */
export async function run({ printer }: Context): Promise<ExitCode> {
  let notices;
  try {
    notices = await import(new URL(NOTICES, Deno.mainModule).href);
  } catch (cause) {
    throw new VirtxError("unavailable", "Only the built executable has the licences: deno task build", {
      cause,
    });
  }
  await printer.text(notices.default);
  return ExitCode.ok;
}
