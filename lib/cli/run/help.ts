// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";
import { help } from "../help/help.ts";
import { parse } from "../parse/parse.ts";

/** `help [command…]`. */
export async function run({ catalogue, printer, program }: Context, input: Input): Promise<ExitCode> {
  if (input.flag("markdown")) {
    const { referencePage } = await import("../help/reference.ts");
    await printer.text(referencePage(catalogue));
    return ExitCode.ok;
  }
  const words = input.words("command");
  const page = (["all", "groups"] as const).find((name) => name === words.join(" "));
  const request = page ? { kind: "help", about: page } as const : parse([...words, "--help"], catalogue);
  if (request.kind !== "help") {
    throw new VirtxError("invalid", `There is no command ${JSON.stringify(words.join(" "))}`);
  }
  const out = printer.terminal;
  await printer.text(help(request.about, { catalogue, program, out }));
  return ExitCode.ok;
}
