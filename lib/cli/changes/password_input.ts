// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import { reasonOf } from "../../posix/reason.ts";
import type { Context } from "../core/command.ts";
import { readSecret } from "./prompt.ts";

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
  throw new VirtxError("invalid", "There is no password: type it, or give it on standard input or by --file");
}

/** Reads a file, or standard input if there is none or it is "-". @throws VirtxError invalid */
export async function readText(file: string | undefined): Promise<string> {
  try {
    const isPiped = file === undefined || file === "-";
    return await (isPiped ? new Response(Deno.stdin.readable).text() : Deno.readTextFile(file));
  } catch (cause) {
    throw new VirtxError("invalid", `Cannot read ${file ?? "standard input"}: ${reasonOf(cause)}`, { cause });
  }
}
