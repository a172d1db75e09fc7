// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import { ifKnown } from "../../client/optional.ts";
import type { VmItem } from "../../client/vms.ts";
import { VirtxError } from "../../model/error.ts";
import type { Context } from "../core/command.ts";
import type { Input } from "../core/input.ts";
import { nameList } from "../output/human.ts";
import { selectVms } from "./select.ts";
import { hostNames } from "../../client/hosts.ts";
import { ExitCode } from "../core/exit_code.ts";
import { vmListView } from "../views/vm_list.ts";

/**
 * The VMs of a command on the snapshot that its last argument names. A selector or --all leaves out those
 * that lack it. Several named VMs must all have it, so that a mistake changes none.
 * @throws VirtxError invalid; no_such_snapshot; as selectVms
 */
export async function selectSnapshotOwners(
  context: Context,
  input: Input,
): Promise<{ readonly cluster: Cluster; readonly vms: readonly VmItem[] }> {
  const name = input.required("name");
  const isNamed = input.words("vm").length > 0;
  const ways = [isNamed, input.flag("selector"), input.flag("all")].filter(Boolean).length;
  if (ways === 0) {
    throw new VirtxError("invalid", "Specify VMs or --selector, and then the name of the snapshot");
  }
  if (input.flag("all") && ways > 1) {
    throw new VirtxError("invalid", "--all takes neither VMs nor --selector");
  }
  const cluster = await context.cluster();
  const vms = input.flag("all") ? await cluster.vms() : (await selectVms(context, input)).vms;
  if (isNamed && vms.length === 1 || vms.length === 0) return { cluster, vms };

  const listing = cluster.call("GET /snapshots", { query: { name, sizes: false } });
  // Named VMs can do without the list, if the server does not give it.
  const list = await (isNamed ? ifKnown(listing) : listing);
  if (list === undefined) return { cluster, vms };
  // A VM whose snapshots are unknown is tried, so that its failure is reported.
  const possible = new Set([
    ...list.items.map(({ vm }) => vm),
    ...list.missing.map(({ vm, host }) => vm ?? host),
  ]);
  const owners = vms.filter(({ uuid, host }) => possible.has(uuid) || possible.has(host));
  const others = [...new Set(vms).difference(new Set(owners))];
  const lack = `${nameList(others)} ${others.length === 1 ? "has" : "have"} no snapshot "${name}"`;
  if (owners.length === 0 || isNamed && others.length > 0) {
    throw new VirtxError("no_such_snapshot", `Nothing was done: ${lack}`);
  }
  if (others.length > 0 && !input.flag("all") && !context.options.quiet) {
    context.err.line(`Skipped: ${lack}.`);
  }
  return { cluster, vms: owners };
}

/** `--dry-run` of such a command: lists the VMs that it would change. */
export async function listSnapshotOwners(context: Context, input: Input): Promise<ExitCode> {
  const { cluster, vms } = await selectSnapshotOwners(context, input);
  await context.printer.list(
    vmListView({ hostName: hostNames(await cluster.hosts()), now: context.now() }),
    vms,
  );
  return ExitCode.ok;
}
