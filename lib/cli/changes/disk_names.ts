// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import type { Named } from "../../client/resolve.ts";
import { namedDisk } from "../../model/definition/disk_names.ts";
import { allDisks } from "../../model/vm.ts";
import type { Input } from "../core/input.ts";

/** The paths of the disks that --exclude names. A disk that only the guest has is named by its path. */
export async function excludedDisks(input: Input, cluster: Cluster, vm: Named): Promise<readonly string[]> {
  const names = input.strings("exclude");
  if (names.length === 0) return [];
  const { def } = await cluster.vm(vm.uuid);
  return names.map((name) => name.includes("/") ? name : namedDisk(name, allDisks(def), def.name).path);
}
