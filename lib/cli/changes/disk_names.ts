// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import type { Named } from "../../client/resolve.ts";
import { VirtxError } from "../../model/error.ts";
import { allDisks, type Disk, type Vmdef } from "../../model/vm.ts";
import type { Input } from "../core/input.ts";
import { namesOfDisk } from "../definition/device_names.ts";
import { fileName } from "../../model/definition/new_paths.ts";

/** The disk of a VM with this name, path, ID or file name. @throws VirtxError invalid */
export function namedDisk(def: Vmdef, name: string): Disk {
  const keyed = allDisks(def).filter((disk) => namesOfDisk(disk).includes(name));
  const [disk, other] = keyed.length > 0
    ? keyed
    : allDisks(def).filter(({ path }) => fileName(path) === name);
  if (disk !== undefined && other === undefined) return disk;
  const paths = allDisks(def).filter(({ path }) => path !== "")
    .map(({ path, label }) => label ? `${path} (${label})` : path).join(", ");
  throw new VirtxError("invalid", `Specify one of the disks of ${def.name} by its path: ${paths}`);
}

/** The paths of the disks that --exclude names. A disk that only the guest has is named by its path. */
export async function excludedDisks(input: Input, cluster: Cluster, vm: Named): Promise<readonly string[]> {
  const names = input.strings("exclude");
  if (names.length === 0) return [];
  const { def } = await cluster.vm(vm.uuid);
  return names.map((name) => name.includes("/") ? name : namedDisk(def, name).path);
}
