// SPDX-License-Identifier: GPL-2.0-or-later
import { addressesIfKnown, addressesOf } from "../../../client/guest.ts";
import { hostNames } from "../../../client/hosts.ts";
import { leaseKeys } from "../../../client/leases.ts";
import { ifAnswered } from "../../../client/optional.ts";
import { pauseReasons } from "../../../client/pause_reasons.ts";
import { VirtxError } from "../../../model/error.ts";
import { given } from "../../../std/given.ts";
import { selectorQuery } from "../../changes/select.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { runstateQuery } from "../../core/runstates.ts";
import { isForPeople } from "../../output/format.ts";
import { sanitize } from "../../output/sanitize.ts";
import { vmListView } from "../../views/vm_list.ts";
import { refinementOf } from "../../changes/list_refinement.ts";

/** `vm list`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const wanted = input.string("host");
  const selected = await selectorQuery(cluster, input);
  const refinement = refinementOf(input);
  const hosts = cluster.hosts();
  const filters = given({
    name: input.string("name"),
    host: wanted === undefined ? undefined : (await cluster.findHost(wanted, await hosts)).uuid,
    runstate: runstateQuery(input.string("state")),
    vlanid: input.string("vlanid"),
    "custom.name": input.string("custom-name"),
    "custom.value": input.string("custom-value"),
    sort: input.string("sort")?.replace("state", "runstate"),
    limit: input.string("limit"),
  });
  const twice = Object.keys(selected).find((key) => key in filters);
  if (twice !== undefined) {
    await hosts;
    throw new VirtxError("invalid", `Filter by ${twice} in --selector or by its flag, not both`);
  }
  const query = given({ ...filters, ...refinement.query, ...selected });
  // Only the full list has all custom fields. openSUSE/virtx does not have it.
  const vms = ["wide", "csv"].includes(context.options.format.kind)
    ? ifAnswered(cluster.vms({ ...query, fields: "full" })).then((full) => full ?? cluster.vms(query))
    : cluster.vms(query);
  const [names, found] = await Promise.all([hosts.then(hostNames), vms.then(refinement.apply)]);
  const ip = input.string("ip")?.toLowerCase();
  const unknown = (host: string, why: string) =>
    context.err.line(sanitize(`The addresses on host ${names(host)} are missing: ${why}`));
  const addresses = ip !== undefined || input.flag("addresses")
    ? await addressesOf(cluster, found, unknown)
    : undefined;
  const isWanted = (address: string) =>
    address === ip || (/[.:]$/.test(ip ?? "") && address.startsWith(ip ?? ""));
  const items = ip === undefined ? found : found.filter(({ uuid }) => addresses?.get(uuid)?.some(isWanted));
  const { format, quiet } = context.options;
  if (items.length === 0 && isForPeople(format) && !quiet) {
    context.err.line("No VMs.");
  } else {
    const why = await pauseReasons(cluster, items);
    const leases = format.kind === "wide" ? await leaseKeys(cluster) : undefined;
    const knownAddresses = isForPeople(format) && !addresses
      ? await addressesIfKnown(cluster, items)
      : undefined;
    await context.printer.list(
      vmListView({
        hostName: names,
        now: context.now(),
        why,
        leases,
        addresses,
        withSizes: true,
        knownAddresses,
      }),
      items,
    );
  }
  const users = items.flatMap((vm) =>
    [...new Set(addresses?.get(vm.uuid))].map((address) => ({ address, vm }))
  );
  for (const [address, same] of Map.groupBy(users, ({ address }) => address)) {
    if (same.length < 2 || quiet) continue;
    const who = same.map(({ vm }) => vm.name).join(", ");
    context.err.line(sanitize(`warning: ${address} is used by ${who}: a conflict if they share a network`));
  }
  return ExitCode.ok;
}
