// SPDX-License-Identifier: GPL-2.0-or-later
import { findVm } from "../../../client/directory.ts";
import { VirtxError } from "../../../model/error.ts";
import { KEY_CODES } from "../../../model/keys.ts";
import { didYouMean } from "../../../model/suggest.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";

/** `vm send-key`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const presses = input.words("keys").map((word) => word.toLowerCase().split(/[-+]/).map(keyNamed));
  const cluster = await context.cluster();
  const { uuid, name } = await findVm(cluster, input.required("vm"));
  for (const keys of presses) await cluster.call("POST /vms/{uuid}/runstate/keys", { uuid, body: { keys } });
  context.printer.done({ name, uuid, result: "sent", keys: presses });
  return ExitCode.ok;
}

function keyNamed(word: string): string {
  const name = word === "del" ? "delete" : word;
  if (KEY_CODES.has(name)) return name;
  const known = [...KEY_CODES.keys()];
  const hint = didYouMean(name, known) || `; there are ${known.join(" ")}`;
  throw new VirtxError("invalid", `There is no key ${JSON.stringify(word)}${hint}`);
}
