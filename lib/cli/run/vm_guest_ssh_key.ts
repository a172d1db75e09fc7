// SPDX-License-Identifier: GPL-2.0-or-later
import { findVm } from "../../client/directory.ts";
import { askAgent } from "../../client/guest.ts";
import { VirtxError } from "../../model/error.ts";
import { readText } from "../changes/password_input.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";

/** `vm guest ssh-key`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const vm = await findVm(cluster, input.required("vm"));
  const [user, remove] = [input.string("user") ?? "root", input.flag("remove")];
  const text = await readText(input.required("file"));
  if (text.includes("PRIVATE KEY")) {
    throw new VirtxError("invalid", "That is a private key; the public one ends in .pub");
  }
  const keys = text.split("\n").map((line) => line.trim()).filter((line) =>
    line !== "" && !line.startsWith("#")
  );
  if (keys.length === 0) throw new VirtxError("invalid", "That file has no key");
  await askAgent(cluster.server, vm.uuid, "sshkeys", { user, keys, remove });
  const done = `${remove ? "no longer accepts" : "accepts"} ${
    keys.length === 1 ? "the key" : `${keys.length} keys`
  }`;
  context.printer.done({ name: vm.name, uuid: vm.uuid, user }, `${vm.name}: ${user} ${done}`);
  return ExitCode.ok;
}
