// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../model/error.ts";
import { doEach } from "../../changes/bulk.ts";
import { confirm } from "../../changes/prompt.ts";
import { selectTrash } from "../../changes/select.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { amount, nameList } from "../../output/human.ts";
import type { Cluster } from "../../../client/cluster.ts";
import { hostsToAsk } from "../../../client/pool_files.ts";
import { trashInPool } from "../../../client/pool_trash.ts";
import { findPool, isPool } from "../../../client/pools.ts";
import type { TrashedVm } from "../../../model/api.gen.ts";

/** The entries to choose from, the host that has to delete them, and the words for a choice by pool. */
interface Selection {
  readonly items: readonly TrashedVm[];
  readonly host?: string | undefined;
  readonly where?: string;
  readonly gain?: string;
}

/** `trash empty`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const words = input.words("entry");
  const all = input.flag("all");
  const pool = input.string("pool");
  if ([all, words.length > 0, pool !== undefined].filter(Boolean).length !== 1) {
    throw new VirtxError("invalid", "Specify trash entries, or use --all or --pool");
  }
  const cluster = await context.cluster();
  const hostRef = input.string("host");
  const named = hostRef === undefined ? undefined : (await cluster.findHost(hostRef)).uuid;
  const { items, host = named, where = "", gain = "" }: Selection = pool === undefined
    ? await cluster.call("GET /trash", { query: { host: named } })
    : await inPool(cluster, pool, named);
  const vms = await selectTrash(cluster, words.length > 0 ? words : items.map(({ id }) => id), items);
  if (vms.length === 0) {
    if (!context.options.quiet) context.err.line(`The trash${where} is empty.`);
    return ExitCode.ok;
  }
  const question = `Permanently delete ${nameList(vms)} from the trash${gain}?`;
  if (!await confirm(context, question, input.flag("yes"))) return ExitCode.refused;
  return await doEach({ context, input, cluster, vms }, async (vm, { tracker }) => {
    const query = { host, force: input.flag("force") || undefined };
    await tracker.request(
      `Emptying ${vm.name}`,
      (signal) => cluster.call("DELETE /trash/{uuid}", { uuid: vm.id, query, signal }),
    );
    return { vm, said: "removed for good", operation: undefined, state: "completed" };
  });
}

async function inPool(cluster: Cluster, ref: string, named: string | undefined): Promise<Selection> {
  const pool = await findPool(cluster, ref, (await cluster.storage()).items);
  if (!isPool(pool)) throw new VirtxError("invalid", `${ref} is a LUN, which has no trash`);
  const [host, other] = named === undefined ? hostsToAsk(pool) : [named];
  if (other !== undefined) {
    throw new VirtxError("invalid", `Several hosts have a local pool ${pool.name}; choose one with --host`);
  }
  const { items } = await cluster.call("GET /trash", { query: { host } });
  const { entries, sizeMiB, otherPools } = trashInPool(items, pool.name);
  const others = otherPools.length > 0 ? `, with their disks in ${otherPools.join(" and ")}` : "";
  const where = ` of ${pool.name}`;
  return { items: entries, host, where, gain: `${others}, to free ${amount(sizeMiB)} in ${pool.name}` };
}
