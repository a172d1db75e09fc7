// SPDX-License-Identifier: GPL-2.0-or-later
import type { OwnersOf } from "../access/team_members.ts";
import type { TrackedOperation } from "../model/api.gen.ts";
import type { VmEntry } from "../cluster/inventory/claims.ts";
import type { Inventory } from "../cluster/inventory/inventory.ts";
import type { Peer } from "../cluster/members/ports.ts";
import type { Logger } from "../diagnostics/log.ts";
import type { Vmdef } from "../model/vm.ts";
import type { Clock } from "../std/clock.ts";
import type { VmUseCases } from "../vm/interfaces/use_cases.ts";
import type { StoredData } from "../vm/ownership/stored_data.ts";
import type { ConsoleGateway } from "./console/console_gateway.ts";
import type { Endpoints } from "./pipeline/endpoints.ts";
import type { Forwarder } from "./pipeline/forwarder.ts";
import type { Sessions } from "./pipeline/sessions.ts";
import type { Tracking } from "./pipeline/tracking.ts";
import type { SchedulingUseCases } from "./routes/placement.ts";
import type { Batches } from "./batches/batches.ts";
import type { NetworkGrants } from "./pipeline/network_grants.ts";
import type { TokenGuard } from "./pipeline/token_guard.ts";

/** What a group of routes gets from the API. */
export interface RouteContext {
  readonly endpoints: Endpoints;
  readonly tracking: Tracking;
  readonly grants: NetworkGrants;
  readonly quotas: Pick<TokenGuard, "usageWith">;
  readonly ownersOf: OwnersOf;
  /** Whose the data is that outlasts a VM. Undefined without shared storage. */
  readonly data?: StoredData | undefined;
  /** Reads an operation of any host. Undefined if that does not answer, or has forgotten it. */
  readonly operationOf: (id: string) => Promise<Partial<TrackedOperation> | undefined>;
  /** Where a batch with this route finds the start order, if not in the inventory. */
  readonly batchRules: Batches["ruleSources"];
  /** For an operation that consists of other requests. */
  readonly inNameOf: Batches["inNameOf"];
  readonly forwarder: Forwarder;
  readonly gateway: ConsoleGateway;
  readonly inventory: Inventory;
  readonly hostUuid: string;
  readonly clock: Clock;
  readonly log: Logger;
  /** This host's VMs, behind its admission control. */
  readonly vms: VmUseCases;
  readonly scheduling: SchedulingUseCases | undefined;
  /** Reads the definition of any VM, from its host if that is up. */
  readonly definitionOf: (vm: Pick<VmEntry, "uuid" | "host">) => Promise<Vmdef>;
  /** Undefined for a host that Serf does not know. */
  readonly peerOf: (host: string) => Peer | undefined;
  /** Where browsers reach this host, or empty. */
  readonly origin: () => string;
  /** The sessions of browsers at this host. */
  readonly sessions: Pick<Sessions, "peek">;
  /** Makes the code of a login link that works once, at this host. */
  readonly loginCode: (token: string, user: string) => { readonly code: string; readonly expires: number };
  /** A host that holds the CA, and so can change secrets. */
  readonly signer: () => string | undefined;
  /** Rereads the access list after another host has changed it. */
  readonly catchUp: () => Promise<void>;
}
