// SPDX-License-Identifier: GPL-2.0-or-later
import type { ApiPorts } from "../api/pipeline/feature_ports.ts";
import type { RouteContext } from "../api/route_context.ts";
import type { ObjectKind } from "../registry/cluster_objects.ts";
import type { OtherHosts } from "./cluster.ts";
import type { Access } from "./access.ts";
import type { LocalHost } from "./local_host.ts";
import type { Pace } from "./periodic_jobs.ts";
import type { Problems } from "./problems.ts";
import type { SharedStorage } from "./shared_storage.ts";
import type { StartContext } from "./start_context.ts";
import type { VmManagement } from "./vm_management.ts";
import type { AssociationProvider } from "../vm/interfaces/hooks.ts";

/** The server side of a feature; see features.md. `Service` is what its routes call. */
export interface ServerFeature<Service = unknown> {
  /** Its cluster objects, which the core signs, caches and serves under /objects. */
  readonly objectKinds?: readonly FeatureKind<Service>[];
  /** Constructs the service, and registers its jobs and hooks. It runs before recovery, so it does no I/O. */
  open(host: FeatureHost): Service;
  /** What it has for a VM. A test requires this of every feature that refers to VMs. */
  associations?(core: Core, service: Service): readonly AssociationProvider[];
  /** Only the handlers may call the service: the OpenAPI document is also generated without one. */
  addRoutes(api: RouteContext, service: Service): void;
}

interface FeatureKind<Service> {
  /** The prefix of its operation IDs. */
  readonly id: string;
  readonly kind: ObjectKind<unknown>;
  /** What is wrong with an object on this host. */
  problemOf?(service: Service, name: string): Promise<string | undefined>;
}

/** The services of the core. */
export type Core = LocalHost & OtherHosts & SharedStorage & Access & VmManagement & {
  readonly problems: Problems;
};

/**
 * - `recovered`: interrupted work is settled, or waits for the storage. No request is served yet.
 * - `started`: the API is up, and this host has joined the cluster.
 * - `stopping`: the daemon is about to wait for its last requests and operations.
 */
export type Phase = "recovered" | "started" | "stopping";

/** What the daemon gives a feature. */
export interface FeatureHost {
  /** Problems are reported to its `health`, and metrics added to its `metrics`. */
  readonly context: StartContext;
  /** Recovery and attach steps are added to its `hooks`. */
  readonly core: Core;
  readonly apiPorts: ApiPorts;
  /** For jobs that send requests. It resolves before `started`. */
  readonly api: Promise<RouteContext>;
  /** Disposed when the daemon has stopped. */
  readonly resources: AsyncDisposableStack;
  /** Runs a job periodically once the daemon has started. A failure is logged as "cannot" and `what`. */
  readonly every: (periodMs: number, what: string, job: () => unknown, pace?: Pace) => void;
  readonly on: (phase: Phase, listener: () => void) => void;
}
