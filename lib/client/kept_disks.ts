// SPDX-License-Identifier: GPL-2.0-or-later
import type { KeptDiskSource } from "../model/definition/kept_disks.ts";
import type { Cluster } from "./cluster.ts";

/** The kept disks of a cluster, for the definition of a new VM. */
export function keptDisksOf(cluster: Cluster): KeptDiskSource {
  return (body) => cluster.call("POST /kept-disks/pairing", { body });
}
