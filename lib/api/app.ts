// SPDX-License-Identifier: GPL-2.0-or-later
import { type OwnersOf, ownersOf } from "../access/team_members.ts";
import { VirtxError } from "../model/error.ts";
import type { Inventory, VmEntry } from "../cluster/inventory/inventory.ts";
import type { Clock } from "../std/clock.ts";
import type { Logger } from "../diagnostics/log.ts";
import { Metrics } from "../diagnostics/metrics.ts";
import type { ConsoleUseCases } from "../vm/guest/consoles.ts";
import type { Operations } from "../vm/operations/operations.ts";
import type { MigrationTargetUseCases, VmUseCases } from "../vm/interfaces/use_cases.ts";
import type { SessionStore } from "../access/session_store.ts";
import { addClusterRoutes, type ClusterServices } from "./cluster_routes.ts";
import type { RouteContext } from "./route_context.ts";
import { Authentication } from "./pipeline/authentication.ts";
import { BrowserGuard } from "./pipeline/browser_guard.ts";
import { ConsoleGateway } from "./console/console_gateway.ts";
import { addConsoleOperations, addScreenOperations } from "./routes/vms/consoles.ts";
import type { ScreenUseCases } from "../vm/guest/screens.ts";
import type { RiskOf } from "./pipeline/dry_run.ts";
import { type EffectsOfEdit, Endpoints } from "./pipeline/endpoints.ts";
import { EventFeed } from "./events/event_feed.ts";
import { addEventOperations } from "./routes/events.ts";
import { type BodyOptions, BodyReader } from "../http/body.ts";
import { type PeerClient, peerUrl } from "../peers/peer_client.ts";
import type { Api } from "./listeners/api.ts";
import { ownCapabilities } from "../model/cluster/capabilities.ts";
import type { MemberOf } from "./lists/list_items.ts";
import { addInventoryOperations } from "./routes/inventory.ts";
import { addDefaultsOperations, type DefaultsUseCases } from "./routes/defaults.ts";
import { addDumpOperation, type DumpUseCase } from "./routes/vms/dumps.ts";
import { addDiscoveryOperation } from "./routes/discovery.ts";
import { addScheduleOperation } from "./routes/schedules.ts";
import { addCordonOperations } from "./routes/cordons.ts";
import { addHostStatusOperation } from "./routes/host_status.ts";
import { addDrainOperations } from "./routes/drains.ts";
import { addRollingRebootOperations } from "./routes/rolling_reboot.ts";
import { addPlacementOperations, type SchedulingUseCases } from "./routes/placement.ts";
import { addObjectOperations, type ServedKind } from "./routes/objects.ts";
import { addOperationOperations } from "./routes/operations.ts";
import { OperationRelay } from "./events/operation_relay.ts";
import { addMappingOperations, type MappingUseCases } from "./routes/mappings.ts";
import { addMigrationOperations } from "./routes/vms/migrations.ts";
import { Forwarder } from "./pipeline/forwarder.ts";
import { RequestPipeline } from "./pipeline/request_pipeline.ts";
import { Reauthentication } from "./pipeline/reauthentication.ts";
import { Rights } from "./pipeline/rights.ts";
import { Routing } from "./pipeline/routing.ts";
import { addGuestOperations } from "./routes/vms/guests.ts";
import { addBatchOperations } from "./routes/vms/batches.ts";
import { addRunstateOperations } from "./routes/vms/runstates.ts";
import { addServiceOperations, type ServiceOptions } from "./routes/service.ts";
import { addProblemOperations, type ProblemUseCases } from "./routes/problems.ts";
import { addPage } from "./routes/page.ts";
import { Sessions } from "./pipeline/sessions.ts";
import { addStackOperations, type StackUseCases } from "./routes/stacks.ts";
import { TokenGuard } from "./pipeline/token_guard.ts";
import type { StoredData } from "../vm/ownership/stored_data.ts";
import { snapshotReader } from "./pipeline/snapshot_space.ts";
import { PrivacyGuard } from "./pipeline/privacy_guard.ts";
import { addQuotaOperation } from "./routes/cluster/quota.ts";
import { Tracking } from "./pipeline/tracking.ts";
import { discreet } from "./pipeline/unsure.ts";
import { addOvaOperations } from "./routes/vms/ova.ts";
import { addUsageOperations, type UsageUseCases } from "./routes/usage.ts";
import { VmHosts } from "./pipeline/vm_hosts.ts";
import { addVmOperations } from "./routes/vms/vms.ts";
import { VmSchema } from "./schema/vms.ts";
import { LONG_WORK_MS } from "../model/limits.ts";
import { addStorageRoutes, type StorageServices } from "./storage_routes.ts";
import type { RemoteVms } from "../vm/ownership/remote_vms.ts";
import { addRemoteVmOperations } from "./routes/vms/remote_vms.ts";
import { Batches } from "./batches/batches.ts";
import { inBackground } from "../std/background.ts";
import { addKeptDiskOperations } from "./routes/storage/kept_disks.ts";
import { withRemedies } from "./pipeline/refusal_remedies.ts";
import { addTagOperation } from "./routes/vms/tags.ts";
import { NetworkGrants } from "./pipeline/network_grants.ts";
import { hostOfId } from "../model/cluster/host_id.ts";
import { msg } from "../model/message.ts";
import { teamsIn } from "../vm/associations/teams.ts";

/** How long another host may take to answer a read, and a change that writes no disk. */
const READ_MS = 10_000;
const CHANGE_MS = 300_000;

/** Dependencies of the API. */
export interface ApiOptions extends ServiceOptions, ClusterServices, StorageServices {
  readonly vms: VmUseCases;
  /** Whether another host takes this one for down, and so would move no VM here. */
  readonly isAccused?: () => boolean;
  /** Without it, no host is ranked or drained. */
  readonly scheduling?: SchedulingUseCases;
  /** Each adds the routes of a feature. */
  readonly features?: readonly ((api: RouteContext) => void)[];
  /** Without it, changes of objects report no effects. */
  readonly effectsOf?: EffectsOfEdit;
  /** Without it, dry runs warn of no engine defect. */
  readonly riskOf?: RiskOf;
  /** Without it, data that has no VM is closed to scoped tokens. */
  readonly data?: StoredData;
  /** Without it, there are no presets and no catalogue. */
  readonly defaults?: DefaultsUseCases;
  readonly stacks?: StackUseCases;
  readonly remoteVms?: RemoteVms;
  readonly objects?: readonly ServedKind[];
  /** Without it, the memory of guests cannot be dumped. */
  readonly dump?: DumpUseCase;
  /** Without it, guests get no devices of this host. */
  readonly mappings?: MappingUseCases;
  /** For requests of other hosts. Without it, no VM can be migrated to this host. */
  readonly arrivals?: MigrationTargetUseCases;
  /** Without it, VMs have no consoles. */
  readonly consoles?: ConsoleUseCases;
  /** Without it, there are no samples of the last hour. */
  readonly usage?: UsageUseCases;
  /** Without it, VMs have no screens. */
  readonly screens?: ScreenUseCases;
  /** Without it, sessions end with the process. */
  readonly sessions?: SessionStore;
  readonly problems?: ProblemUseCases;
  /** The operations of this host. */
  readonly operations: Operations;
  readonly inventory: Inventory;
  /** The UUID of this host, from libvirt. */
  readonly hostUuid: string;
  readonly peers?: PeerClient | undefined;
  /** Free space on the shared storage in MiB, or undefined if unknown. Must be quick. */
  readonly storageMiB?: () => Promise<number | undefined>;
  /** Since when libvirt has been away, UTC milliseconds; undefined while it is connected. */
  readonly stale: () => number | undefined;
  /** Why this host may not know all hosts and VMs. Without it, it always does. */
  readonly unsure?: () => string | undefined;
  /** Set while the start waits for libvirt. Most requests are then refused with it. */
  readonly standInReason?: string | undefined;
  readonly log: Logger;
  /** What /metrics shows. Without it, only the API's own figures. */
  readonly metrics?: Metrics;
  readonly clock: Clock;
  /** How request bodies are read. The defaults suit production. */
  readonly bodies?: BodyOptions;
  /** Names of this host for browsers, beside localhost, IP addresses and the names of hosts. */
  readonly hostNames?: readonly string[];
  /** Whether the site's certificate has a name. Browsers may use those too. */
  readonly isSiteName?: (name: string) => boolean;
}

/** The REST API of protocol.md §1. */
export function createApp(o: ApiOptions): Api {
  const {
    hostUuid,
    inventory,
    vms,
    operations,
    cluster,
    peers,
    storage,
    clock,
    log,
    metrics = new Metrics(),
  } = o;
  const others = cluster && peers && { cluster, client: peers };
  const timeoutsMs = {
    read: READ_MS,
    change: CHANGE_MS,
    storage: LONG_WORK_MS,
  };
  const unsure = discreet(() => o.unsure?.());
  const forwarder = new Forwarder({ inventory, others, unsure, timeoutsMs });
  const routing = new Routing({ hostUuid, forwarder, unsure });
  const vmHosts = new VmHosts({ inventory, hostUuid, vms, isSecured: o.access !== undefined });
  const own = ownCapabilities({ isSecured: o.access !== undefined });
  const memberOf: MemberOf = (host) => {
    const peer = cluster?.member(host)?.peer;
    const version = host === hostUuid ? o.version : peer?.version;
    const capabilities = host === hostUuid ? own : peer?.capabilities;
    return {
      api: peer ? peerUrl(peer) : "",
      ...(peer?.storage !== undefined && { storage: peer.storage }),
      ...(version !== undefined && { version }),
      ...(capabilities && { capabilities: [...capabilities] }),
      ...(peer?.isSigner && { signer: true }),
      ...(cluster && !peer && host !== hostUuid && { gone: true }),
      ...(o.access && peer && !peer.capabilities.has("signed_definitions") && host !== hostUuid &&
        { unsigned: true }),
      ...(peer?.prototype && { runs: "prototype" }),
    };
  };
  const sessions = new Sessions(clock, o.sessions, () => o.access?.requiresSecondFactor ?? false);
  const authentication = new Authentication(o.access, sessions);
  const definitionOf = async ({ uuid, host }: Pick<VmEntry, "uuid" | "host">) => {
    if (o.hosts?.hasAway(uuid)) return (await o.hosts.getAway(uuid)).def;
    if (host === hostUuid) return (await vms.get(uuid)).def;
    const answer = await forwarder.read(host, `/vms/${uuid}`, READ_MS, AbortSignal.timeout(READ_MS));
    const { success, data } = VmSchema.safeParse(answer);
    if (!success) throw new VirtxError("unreachable", msg`the answer of its host is not a VM`);
    return data.def;
  };
  const networks = o.ports?.networks;
  const isUnsecured = (host: string): boolean =>
    host !== hostUuid && cluster?.member(host)?.peer.capabilities.has("scope_grants") === false;
  const operationOf: RouteContext["operationOf"] = async (id) => {
    const host = hostOfId(id, Array.from(inventory.hosts(), ({ uuid }) => uuid)) ?? hostUuid;
    const operation = host === hostUuid
      ? operations.get(id)
      : await forwarder.read(host, `/operations/${id}`, READ_MS, AbortSignal.timeout(READ_MS)).catch(() =>
        undefined
      );
    return operation === undefined ? undefined : Object(operation);
  };
  const owners: OwnersOf = (user) => o.access ? ownersOf(o.access, user) : [user.name];
  const grants = new NetworkGrants({
    networks,
    storage,
    access: o.access,
    unsecuredHosts: () =>
      [...inventory.hosts()].filter(({ uuid }) => isUnsecured(uuid)).map(({ def }) => def.name),
  });
  const guard = new TokenGuard({
    hostUuid,
    inventory,
    storage,
    data: o.data,
    countsSnapshots: (user) => o.access?.countsSnapshots(user) ?? true,
    grants,
    teams: () => o.access ? teamsIn(o.access.tokens, o.access.oidc, o.access.teams) : [],
    definitionOf,
    isRunning: async (id) => (await operationOf(id))?.state === "running",
    ownersOf: owners,
    teamClaims: o.ports?.teamClaims,
    chargesBackups: (vm) => !isUnsecured(inventory.vm(vm)?.host ?? hostUuid),
    snapshotsOf: snapshotReader({ hostUuid, disks: o.disks, storage, forwarder, timeoutMs: READ_MS }),
  });
  const endpoints = new Endpoints({
    routing,
    vmHosts,
    guard,
    privacy: new PrivacyGuard({ inventory, unsure, networks, storage }),
    bodies: new BodyReader(o.bodies),
    rights: new Rights(
      authentication,
      { hostUuid, inventory },
      o.access && new Reauthentication(o.access, sessions, clock),
    ),
    auditing: o.audit?.auditing,
    effectsOf: o.effectsOf,
    riskOf: o.riskOf,
    standInReason: o.standInReason,
    storage,
  });
  const tracking = new Tracking({ operations, inventory, hostUuid, storage });
  const feed = new EventFeed({
    inventory,
    hostUuid,
    memberOf,
    operations,
    watchHa: o.ports?.watchHa,
    relayTo: others &&
      ((listener) => new OperationRelay({ inventory, others, hostUuid, listener, log })),
  });
  const gateway = new ConsoleGateway({ log, clock, metrics, routing, forwarder, vmHosts });
  const stopping = new AbortController();
  const batches = new Batches({
    operations,
    inventory,
    clock,
    access: o.access,
    send: (request, connection) => pipeline.fetch(request, connection),
    isReady: () => o.readiness().ready && o.unsure?.() === undefined && !o.isAccused?.(),
    stopping: stopping.signal,
  });
  const api: RouteContext = {
    endpoints,
    tracking,
    grants,
    quotas: guard,
    data: o.data,
    ownersOf: owners,
    operationOf,
    batchRules: batches.ruleSources,
    inNameOf: (sender, options) => batches.inNameOf(sender, options),
    forwarder,
    gateway,
    inventory,
    hostUuid,
    clock,
    log,
    vms,
    scheduling: o.scheduling,
    definitionOf,
    peerOf: (host) => cluster?.member(host)?.peer,
    origin: () => o.origin?.() ?? "",
    sessions,
    loginCode: (token, user) => sessions.link({ token }, user),
    signer: () => o.ca?.signers.any(),
    catchUp: async () => await o.access?.refresh(),
  };
  addVmOperations(endpoints, { vms, tracking, hosts: o.hosts, vmHosts });
  addTagOperation(api);
  addKeptDiskOperations(endpoints, { data: o.data, inventory, definitionOf });
  addRunstateOperations(endpoints, { vms, tracking });
  addBatchOperations(endpoints, { tracking, batches, operations, inventory, hostUuid, forwarder, others });
  addGuestOperations(endpoints, { vms, clock });
  const isPrototype = (host: string) => cluster?.member(host)?.peer.prototype ?? false;
  addInventoryOperations(endpoints, {
    inventory,
    hostUuid,
    vms,
    clock,
    storageMiB: o.storageMiB,
    leases: o.leases,
    forwarder,
    memberOf,
    isPrototype,
    unsure,
  });
  addEventOperations(endpoints, feed);
  addOperationOperations(endpoints, { operations, inventory, hostUuid, forwarder, others });
  addClusterRoutes(api, o, sessions);
  addQuotaOperation(endpoints, { guard, access: o.access });
  addStorageRoutes(api, o);
  if (o.scheduling) {
    addPlacementOperations(endpoints, { ...o.scheduling, inventory, definitionOf });
    addDrainOperations(endpoints, o.scheduling);
    addCordonOperations(api, o.scheduling);
    addHostStatusOperation(api, o.scheduling);
    addRollingRebootOperations(endpoints, o.scheduling);
  }
  if (o.defaults) addDefaultsOperations(endpoints, o.defaults);
  for (const kind of o.objects ?? []) addObjectOperations(endpoints, kind, api);
  if (o.remoteVms) addRemoteVmOperations(endpoints, o.remoteVms);
  if (o.stacks) addStackOperations(endpoints, o.stacks);
  if (o.dump) addDumpOperation(endpoints, o.dump, tracking);
  if (o.usage) addUsageOperations(endpoints, { usage: o.usage, inventory });
  if (o.mappings) addMappingOperations(endpoints, o.mappings);
  addOvaOperations(endpoints, { vms, tracking, storage, haPolicyOf: o.ports?.haPolicyOf });
  addServiceOperations(endpoints, { ...o, metrics });
  if (o.problems) addProblemOperations(endpoints, o.problems, inventory);
  addDiscoveryOperation(endpoints, { inventory, hostUuid, memberOf });
  addScheduleOperation(endpoints, clock);
  metrics.gauge(
    "virtxd_event_streams",
    "Clients and hosts that follow the events of this host",
    () => feed.streams,
  );
  addPage(endpoints);
  if (cluster && o.arrivals) addMigrationOperations(endpoints, o.arrivals);
  if (o.consoles) addConsoleOperations(endpoints, gateway, o.consoles);
  if (o.screens) addScreenOperations(endpoints, gateway, o.screens);
  for (const addRoutes of o.features ?? []) addRoutes(api);
  const pipeline: RequestPipeline = new RequestPipeline({
    guard: new BrowserGuard(() => ownNames(o), o.isSiteName),
    authentication,
    auditing: o.audit?.auditing,
    isInsecure: o.isInsecure,
    log,
    metrics,
    level: () => o.logLevel.get(),
    clock,
    stale: o.stale,
    clusterStale: () => cluster?.staleSince,
    unsure,
    inner: (exchange) => withRemedies(exchange, endpoints.fetch(exchange)),
  });
  inBackground(batches.resumeAll());
  return {
    fetch: (request, connection) => pipeline.fetch(request, connection),
    hangUp() {
      stopping.abort();
      feed[Symbol.dispose]();
      gateway[Symbol.dispose]();
    },
    idle: () => pipeline.idle(),
    interrupt: () => pipeline.interrupt(),
  };
}

function* ownNames({ hostNames = [], inventory }: ApiOptions): Iterable<string> {
  yield* hostNames;
  for (const host of inventory.hosts()) yield host.def.name;
}
