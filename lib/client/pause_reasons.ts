// SPDX-License-Identifier: GPL-2.0-or-later
import { Runstate } from "../model/enums.ts";
import { isAway, isNotFound, VirtxError } from "../model/error.ts";
import type { Cluster } from "./cluster.ts";
import type { VmItem } from "./vms.ts";

/**
 * Why I/O errors have paused guests, by the VM's UUID. Asks the cluster only if one of the VMs is paused.
 * What a host does not tell is left out.
 */
export async function pauseReasons(
  cluster: Cluster,
  vms: readonly Pick<VmItem, "runstate">[],
): Promise<ReadonlyMap<string, string>> {
  if (!vms.some(({ runstate }) => runstate === Runstate.paused)) return new Map();
  try {
    const { paused } = await cluster.storage();
    return new Map(paused.map(({ vm, why }) => [vm, why]));
  } catch (error) {
    const isUnknown = isNotFound(error) || (error instanceof VirtxError && error.kind === "unimplemented");
    if (isUnknown || isAway(error)) return new Map(); // a host of the prototype
    throw error;
  }
}
