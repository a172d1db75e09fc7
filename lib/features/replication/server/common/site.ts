// SPDX-License-Identifier: GPL-2.0-or-later
import type { ApiPorts } from "../../../../api/pipeline/feature_ports.ts";
import type { Core } from "../../../../daemon/feature.ts";
import type { StartContext } from "../../../../daemon/start_context.ts";
import { OWN_DIRECTORY, SHARED_ROOT } from "../../../../model/paths.ts";
import type { Tree } from "../../../../posix/tree.ts";
import type { ClusterObjects } from "../../../../registry/cluster_objects.ts";
import { nameBelowRoot } from "../../../../storage/location.ts";
import type { VmService } from "../../../../vm/service/service.ts";
import type { Departure } from "../../model/departure.ts";
import type { Remote, Replication } from "../../schema/objects.ts";
import type { Images } from "../../../../storage/nbd/images.ts";

/** What the parts of replication use of this host. */
export type Site =
  & Pick<
    Core,
    | "hostUuid"
    | "hypervisor"
    | "monitor"
    | "inventory"
    | "cluster"
    | "storage"
    | "secrets"
    | "platform"
    | "registry"
    | "ends"
    | "hooks"
    | "access"
    | "problems"
  >
  & Pick<StartContext, "clock" | "log" | "health" | "fault" | "credentials">
  & VmService["primitives"]
  & {
    /** This host's. Without Serf, it is no member of `cluster`. */
    readonly capabilities: ReadonlySet<string>;
    readonly apiPort: number | undefined;
    readonly useCases: VmService;
    readonly apiPorts: ApiPorts;
    /** /vms/ds */
    readonly tree: Tree;
    readonly images: Images;
    readonly remotes: ClusterObjects<Remote | undefined>;
    readonly departedDevices: ClusterObjects<Departure | undefined>;
    readonly replications: ClusterObjects<Replication | undefined>;
  };

/** virtxd's own directory in a pool, below /vms/ds. */
export function directoryIn(pool: string): string {
  return `${pool === SHARED_ROOT ? "" : `${nameBelowRoot(pool)}/`}${OWN_DIRECTORY}`;
}

/** The file pools of this host. */
export function filePools({ storage }: Pick<Site, "storage">): readonly string[] {
  return [SHARED_ROOT, ...[...storage.pools.mounted().keys()].sort()];
}

/** Makes sure that a pool takes new disks. @throws VirtxError pool_locks_failed */
export async function requireOpenPool({ storage }: Pick<Site, "storage">, pool: string): Promise<void> {
  await storage.pools.requireSharedLocks(`${pool}/${OWN_DIRECTORY}`);
}

export function poolOf(site: Pick<Site, "storage">, path: string): string {
  return filePools(site).findLast((pool) => path.startsWith(`${pool}/`)) ?? SHARED_ROOT;
}

/** Changes the record of a VM if it is still the one that was seen. Returns whether it was. */
export async function replaceRecord(
  { replications }: Pick<Site, "replications">,
  seen: Replication,
  change: Partial<Replication> | undefined,
): Promise<boolean> {
  const isSeen = (now: Replication | undefined): now is Replication =>
    now?.role === seen.role && now.generation === seen.generation && now.promise?.id === seen.promise?.id;
  return isSeen(
    await replications.change(seen.vm, (now) => isSeen(now) ? change && { ...now, ...change } : now),
  );
}
