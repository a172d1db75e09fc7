// SPDX-License-Identifier: GPL-2.0-or-later
import { directoryOf } from "../../../client/directory.ts";
import { VirtxError } from "../../../model/error.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { holderName } from "../../views/lease_list.ts";

/** `lease break`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const [directory, { items }] = await Promise.all([directoryOf(cluster), cluster.call("GET /leases")]);
  const said = input.string("host-is-off");
  // A holder that is no host of the cluster any more is named as the list shows it.
  const isAsListed = items.some(({ holder }) => holder && (holder.uuid || String(holder.id)) === said);
  const off = said === undefined || isAsListed ? said : (await directory.host(said)).uuid;
  const keys: string[] = [];
  for (const word of input.words("lease")) {
    const isDisk = items.some(({ key, vm }) => key === word && vm !== word);
    const isKnown = isDisk || items.some(({ vm }) => vm === word);
    const wanted = isKnown ? word : (await directory.vm(word)).uuid;
    const found = items.filter(({ key, vm }) => (isDisk ? key : vm) === wanted);
    if (found.length === 0) throw new VirtxError("no_such_lease", `VM "${word}" has no leases`);
    keys.push(...found.map(({ key }) => key));
  }
  for (const key of new Set(keys)) {
    const { holder } = await cluster.call("POST /leases/{name}/break", {
      name: key,
      body: { hostisoff: off },
    });
    const outcome = holder === undefined
      ? "it was free"
      : `taken from ${holderName(holder, directory.hostName)}`;
    context.printer.done({ name: key }, `${key}: ${outcome}`);
  }
  return ExitCode.ok;
}
