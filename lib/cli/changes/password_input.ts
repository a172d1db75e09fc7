// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import type { Context } from "../core/command.ts";
import { readSecret } from "./prompt.ts";
import { readText } from "./text_input.ts";

/**
 * Reads a password from a file, or else from the terminal or standard input. The end of the line does not
 * belong to it.
 * @throws VirtxError invalid: there is none
 */
export async function readPassword(context: Context, file: string | undefined): Promise<string> {
  const password = file === undefined && Deno.stdin.isTerminal()
    ? await readSecret(context, "Password: ")
    : (await readText(file)).replace(/\r?\n$/, "");
  if (password !== "") return password;
  throw new VirtxError("invalid", "No password given: type it, pipe it to standard input, or use --file");
}
