// SPDX-License-Identifier: GPL-2.0-or-later
import type { RemoteVm } from "../model/api.gen.ts";
import { ignoring } from "../model/error.ts";
import type { Cluster } from "./cluster.ts";

/** The VMs that have moved to another cluster. openSUSE/virtx knows of none. */
export async function remoteVmsOf(
  cluster: Cluster,
  options: { readonly timeoutMs?: number } = {},
): Promise<readonly RemoteVm[]> {
  const list = await cluster.call("GET /remote-vms", options).catch(
    ignoring("not_found", "unimplemented", "denied"),
  );
  return list?.items ?? [];
}

/** Finds one by its UUID, or by a name that it has here or there. */
export function findRemoteVm(ref: string, all: readonly RemoteVm[]): RemoteVm | undefined {
  return all.find(({ uuid, name }) => uuid === ref || name === ref) ??
    all.find(({ names }) => names.includes(ref));
}
