// SPDX-License-Identifier: GPL-2.0-or-later
import { completionScript, type Shell } from "../completion/scripts.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";

const SHELLS: readonly Shell[] = ["bash", "zsh", "fish"];

/** `completion`. */
export async function run({ printer, program }: Context, input: Input): Promise<ExitCode> {
  const word = input.required("shell");
  const shell = SHELLS.find((shell) => shell === word) ?? "bash";
  await printer.text(completionScript(shell, program));
  return ExitCode.ok;
}
