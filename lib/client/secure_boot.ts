// SPDX-License-Identifier: GPL-2.0-or-later
import type { SecureBootStatus } from "../model/api.gen.ts";
import { VirtxError } from "../model/error.ts";
import { forEachConcurrently } from "../std/concurrently.ts";
import type { Cluster } from "./cluster.ts";
import type { Named } from "./resolve.ts";

/** VMs that are read at a time. */
const PARALLEL = 8;

export type VmSecureBoot = Named & SecureBootStatus & { readonly error: string | null };

/** Sorted by name. A VM whose host does not tell is `unknown`. */
export async function secureBootOf(
  cluster: Cluster,
  vms: readonly Named[],
): Promise<readonly VmSecureBoot[]> {
  const found: VmSecureBoot[] = [];
  await forEachConcurrently(PARALLEL, vms, async ({ uuid, name }) => {
    try {
      found.push({ uuid, name, ...await cluster.call("GET /vms/{uuid}/secure-boot", { uuid }), error: null });
    } catch (error) {
      if (!(error instanceof VirtxError)) throw error;
      found.push({ uuid, name, state: "unknown", missing: [], error: error.message });
    }
  });
  return found.sort((a, b) => a.name.localeCompare(b.name));
}
