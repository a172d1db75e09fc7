// SPDX-License-Identifier: GPL-2.0-or-later
import { addressesOf } from "../../../client/guest.ts";
import { hostNames } from "../../../client/hosts.ts";
import { VirtxError } from "../../../model/error.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import { sanitize } from "../../output/sanitize.ts";
import { ansibleInventory } from "../../views/ansible_inventory.ts";

/** `vm inventory`. */
export async function run(context: Context): Promise<ExitCode> {
  const cluster = await context.cluster();
  const [names, { items: vms, incomplete }] = await Promise.all([
    cluster.hosts().then(hostNames),
    cluster.vmList({ fields: "full" }),
  ]);
  // A playbook would succeed without them, and nobody would notice.
  if (incomplete !== undefined) throw new VirtxError("unavailable", `VMs may be missing: ${incomplete}`);
  const addresses = await addressesOf(
    cluster,
    vms,
    (host, why) => context.err.line(sanitize(`The addresses on host ${names(host)} are missing: ${why}`)),
  );
  const inventory = ansibleInventory(
    vms.map((vm) => ({
      ...vm,
      customs: vm.customs ?? [],
      hostName: names(vm.host),
      addresses: addresses.get(vm.uuid) ?? [],
    })),
  );
  if (context.options.format.kind === "yaml") {
    await context.printer.one({ name: String, record: () => ({ ...inventory }) }, inventory, String);
  } else context.printer.raw().write(JSON.stringify(inventory, null, 2) + "\n");
  return ExitCode.ok;
}
