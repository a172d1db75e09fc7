// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../../cluster/cluster.ts";
import type { Inventory } from "../../../cluster/inventory/inventory.ts";
import type { Health } from "../../../diagnostics/health.ts";
import type { Logger } from "../../../diagnostics/log.ts";
import type { HostMonitor } from "../../../host/monitor.ts";
import type { Libc } from "../../../posix/libc.ts";
import type { ClusterObjects, ObjectStore } from "../../../registry/cluster_objects.ts";
import type { Hypervisor } from "../../../libvirt/hypervisor.ts";
import type { Groups } from "./groups.ts";
import type { RecordedDefinition, Registry } from "../../../registry/registry.ts";
import type { Storage } from "../../../storage/host/storage.ts";
import type { AddressSet, Forward, Network } from "../schema/networks.ts";
import type { RemoteVms } from "../../../vm/ownership/remote_vms.ts";

export interface NetworkObjects {
  readonly networks: ClusterObjects<Network | undefined>;
  readonly firewalls: Groups;
  readonly sets: ClusterObjects<AddressSet | undefined>;
  readonly forwards: ClusterObjects<Forward | undefined>;
}

export interface HostNetworksOptions extends NetworkObjects {
  readonly store: ObjectStore;
  readonly libc: Pick<Libc, "findKernelFile">;
  readonly monitor: Pick<HostMonitor, "uuid" | "domain" | "domains" | "hasBridge">;
  readonly hypervisor: Pick<Hypervisor, "liveXml" | "setMetadata">;
  /** The TCP ports of this virtxd. */
  readonly ownPorts: readonly number[];
  readonly inventory: Inventory;
  readonly cluster: Pick<Cluster, "member">;
  /** Whether the inventory may lack hosts or VMs. */
  readonly isUnsure: () => boolean;
  readonly registry: Pick<Registry, "everywhere">;
  readonly remoteVms: Pick<RemoteVms, "of" | "cached">;
  /** The definitions of other hosts that may have an ID, or whose VM is wanted. See DefinitionIndex. */
  readonly search: (id: string, isVm?: (uuid: string) => boolean) => AsyncIterable<RecordedDefinition>;
  readonly storage: Pick<Storage, "refusal">;
  readonly testRoot: string | undefined;
  readonly health: Health;
  readonly log: Logger;
}
