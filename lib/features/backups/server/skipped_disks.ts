// SPDX-License-Identifier: GPL-2.0-or-later
import { showDomain } from "../../../domain_xml/show.ts";
import type { HostMonitor } from "../../../host/monitor.ts";
import type { Inventory } from "../../../cluster/inventory/inventory.ts";
import { isSkipped, SKIP_BACKUP_ID } from "../../../model/storage/backup.ts";
import { allDisks } from "../../../model/vm.ts";
import type { DefinitionIndex } from "../../../vm/ownership/definition_index.ts";

export interface SkippedDisksOptions {
  readonly monitor: Pick<HostMonitor, "domains">;
  readonly inventory: Pick<Inventory, "vm">;
  readonly index: Pick<DefinitionIndex, "search">;
}

export interface SkippedDisks {
  readonly uuid: string;
  readonly name: string;
  readonly disks: readonly string[];
}

/** The VMs of the cluster that have disks with `skip_backup`. */
export async function findSkippedDisks(
  { monitor, inventory, index }: SkippedDisksOptions,
): Promise<SkippedDisks[]> {
  const definitions = new Map<string, string>();
  const add = (uuid: string, xml: string): void => {
    if (xml.includes(SKIP_BACKUP_ID)) definitions.set(uuid, xml);
  };
  for (const { uuid, xml = "" } of monitor.domains()) add(uuid, xml);
  for await (const { vm, host, xml } of index.search({ ids: [SKIP_BACKUP_ID] })) {
    if (inventory.vm(vm)?.host === host) add(vm, xml);
  }
  return [...definitions].flatMap(([uuid, xml]) => {
    const { def } = showDomain(uuid, xml);
    const disks = allDisks(def).filter(isSkipped).map(({ path }) => path);
    return disks.length > 0 ? { uuid, name: def.name, disks } : [];
  });
}
