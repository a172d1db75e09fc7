// SPDX-License-Identifier: GPL-2.0-or-later
import type { VmItem } from "../../client/vms.ts";
import { enumName, Runstate } from "../../model/enums.ts";
import type { CustomField } from "../../model/vm.ts";

/** A VM with all that Ansible is told of it. */
export interface InventoryVm extends Pick<VmItem, "uuid" | "name" | "runstate"> {
  readonly hostName: string;
  readonly customs: readonly CustomField[];
  readonly addresses: readonly string[];
}

/** Names that Ansible takes for neither a pattern, nor one of its own, nor one of our groups. */
const FIT_NAME = /^(?!(?:all|ungrouped|localhost|[\d.]+)$|(?:host|state|custom)_)\w[\w.-]*$/;

/** The JSON of a dynamic inventory of Ansible. A VM whose name is unfit or ambiguous appears by its UUID. */
export function ansibleInventory(vms: readonly InventoryVm[]): object {
  const byName = Map.groupBy(vms, ({ name }) => name);
  const groups = new Map<string, { readonly hosts: string[] }>();
  const hostvars = new Map<string, object>();
  for (const { uuid, name, runstate, hostName, customs, addresses } of vms) {
    const key = FIT_NAME.test(name) && byName.get(name)?.length === 1 ? name : uuid;
    const state = runstate === Runstate.none ? "unknown" : enumName(Runstate, runstate);
    const custom = customs.map(({ name, value }) => `custom_${name}_${value}`);
    for (const group of [`host_${hostName}`, `state_${state}`, ...custom]) {
      groups.getOrInsertComputed(group.replaceAll(/\W/g, "_"), () => ({ hosts: [] })).hosts.push(key);
    }
    hostvars.set(key, {
      ...addresses[0] !== undefined && { ansible_host: literal(addresses[0]) },
      virtx_uuid: literal(uuid),
      virtx_name: literal(name),
      virtx_host: literal(hostName),
      virtx_state: state,
      virtx_addresses: addresses.map(literal),
      // Ansible gives keys that begin like this a meaning of its own.
      virtx_custom: Object.fromEntries(
        customs.filter(({ name }) => !name.startsWith("__ansible")).map((
          { name, value },
        ) => [name, literal(value)]),
      ),
    });
  }
  return { ...Object.fromEntries(groups), _meta: { hostvars: Object.fromEntries(hostvars) } };
}

/**
 * Ansible would run a plain text as a template. Whoever can name a VM could then run commands where it runs.
 */
function literal(text: string): object {
  return { __ansible_unsafe: text };
}
