// SPDX-License-Identifier: GPL-2.0-or-later
import type { Admission } from "../cluster/admission.ts";
import type { GossipKeys } from "../cluster/gossip_keys.ts";
import { HostState } from "../model/enums.ts";
import { VirtxError } from "../model/error.ts";
import type { Inventory, VmEntry } from "../cluster/inventory/inventory.ts";
import type { Clock } from "../std/clock.ts";
import type { Logger } from "../diagnostics/log.ts";
import { Metrics } from "../diagnostics/metrics.ts";
import type { Responsive } from "../posix/files.ts";
import type { ConsoleUseCases } from "../vm/guest/consoles.ts";
import type { Operations } from "../vm/operations/operations.ts";
import type {
  HostUseCases,
  IscsiSessionUseCases,
  LunUseCases,
  MigrationTargetUseCases,
  PoolUseCases,
  TrashUseCases,
  VmUseCases,
} from "../vm/interfaces/use_cases.ts";
import type { VolumePoolUseCases } from "../vm/interfaces/volume_pools.ts";
import type { AuditTrail } from "../access/audit_trail.ts";
import type { OidcSecret } from "../secrets/oidc_secret.ts";
import type { SessionStore } from "../access/session_store.ts";
import type { ApiPorts } from "./pipeline/feature_ports.ts";
import type { RouteContext } from "./route_context.ts";
import { addAuditOperations } from "./routes/cluster/audit.ts";
import { addNetworkPoolOperations } from "./routes/storage/network_pools.ts";
import { addPoolCheckOperations, type PoolChecking } from "./routes/storage/pool_checks.ts";
import { addCaOperations, type CaUseCases } from "./routes/cluster/ca.ts";
import { addClusterOperations } from "./routes/cluster/cluster.ts";
import { Authentication } from "./pipeline/authentication.ts";
import type { Auditing } from "./pipeline/auditing.ts";
import { BrowserGuard } from "./pipeline/browser_guard.ts";
import { ConsoleGateway } from "./console/console_gateway.ts";
import { addConsoleOperations, addScreenOperations } from "./routes/vms/consoles.ts";
import type { ScreenUseCases } from "../vm/guest/screens.ts";
import { Endpoints } from "./pipeline/endpoints.ts";
import { EventFeed } from "./events/event_feed.ts";
import { addEventOperations } from "./routes/events.ts";
import { type BodyOptions, BodyReader } from "../http/body.ts";
import { addHostOperations } from "./routes/cluster/hosts.ts";
import { type PeerClient, peerUrl } from "../peers/peer_client.ts";
import type { Api } from "./listeners/api.ts";
import { ownCapabilities } from "../model/cluster/capabilities.ts";
import type { MemberOf } from "./lists/list_items.ts";
import { addInventoryOperations } from "./routes/inventory.ts";
import { addDefaultsOperations, type DefaultsUseCases } from "./routes/defaults.ts";
import { addDumpOperation, type DumpUseCase } from "./routes/vms/dumps.ts";
import { addDeviceOperations } from "./routes/cluster/devices.ts";
import { addDiskOperations } from "./routes/vms/disks.ts";
import { addDiscoveryOperation } from "./routes/discovery.ts";
import { addDrainOperations } from "./routes/drains.ts";
import { addPlacementOperations, type SchedulingUseCases } from "./routes/placement.ts";
import { addIscsiOperations } from "./routes/storage/iscsi.ts";
import { addObjectOperations, type ServedKind } from "./routes/objects.ts";
import { addOidcOperations } from "./routes/cluster/oidc.ts";
import { addOperationOperations } from "./routes/operations.ts";
import { OperationRelay } from "./events/operation_relay.ts";
import { addIscsiSessionOperations } from "./routes/storage/iscsi_sessions.ts";
import { addJoinOperations } from "./routes/cluster/joining.ts";
import { addLunOperations } from "./routes/storage/luns.ts";
import { addMappingOperations, type MappingUseCases } from "./routes/mappings.ts";
import { addMigrationOperations } from "./routes/vms/migrations.ts";
import { Forwarder } from "./pipeline/forwarder.ts";
import type { OtherHosts } from "./pipeline/forward_target.ts";
import { RequestPipeline } from "./pipeline/request_pipeline.ts";
import { Routing } from "./pipeline/routing.ts";
import { addRecertificationOperations, type RecertificationUseCases } from "./routes/cluster/recertifying.ts";
import { addGuestOperations } from "./routes/vms/guests.ts";
import { addBatchOperation } from "./routes/vms/batches.ts";
import { addRunstateOperations } from "./routes/vms/runstates.ts";
import { addSecretOperations, type SecretUseCases } from "./routes/cluster/secrets.ts";
import { addSecuringOperations, type SecuringUseCases } from "./routes/cluster/securing.ts";
import { addServiceOperations, type ServiceOptions } from "./routes/service.ts";
import { addProblemOperations, type ProblemUseCases } from "./routes/problems.ts";
import { addPage } from "./routes/page.ts";
import { addSessionOperations } from "./routes/cluster/sessions.ts";
import { Sessions } from "./pipeline/sessions.ts";
import { addStorageOperations, type NetworkPoolUseCases } from "./routes/storage/storage.ts";
import { addStackOperations, type StackUseCases } from "./routes/stacks.ts";
import { type AccessUseCases, addTokenOperations } from "./routes/cluster/tokens.ts";
import { TokenGuard, type TokenGuardOptions } from "./pipeline/token_guard.ts";
import type { StoredData } from "../vm/ownership/stored_data.ts";
import { Tracking } from "./pipeline/tracking.ts";
import { discreet } from "./pipeline/unsure.ts";
import { addLeaseOperations, type LeaseUseCases } from "./routes/leases.ts";
import { addImageOperations, type ImageUseCases } from "./routes/vms/images.ts";
import { addOvaOperations } from "./routes/vms/ova.ts";
import { addSnapshotOperations } from "./routes/vms/snapshots.ts";
import { addTemplateOperations } from "./routes/vms/templates.ts";
import type { DiskUseCases } from "../vm/interfaces/disk_use_cases.ts";
import { addTrashOperations } from "./routes/storage/trash.ts";
import { addUsageOperations, type UsageUseCases } from "./routes/usage.ts";
import { VmHosts } from "./pipeline/vm_hosts.ts";
import { addVmOperations } from "./routes/vms/vms.ts";
import { addVolumePoolOperations } from "./routes/storage/volume_pools.ts";
import { VmSchema } from "./schema/vms.ts";
import { LONG_WORK_MS } from "../model/limits.ts";

/** How long another host may take to answer a read, and a change that writes no disk. */
const READ_MS = 10_000;
const CHANGE_MS = 300_000;

/** Dependencies of the API. */
export interface ApiOptions extends ServiceOptions {
  /** The capabilities that this host's features declare. */
  readonly capabilities?: readonly string[];
  readonly vms: VmUseCases;
  readonly compat?: TokenGuardOptions["compat"];
  /** Without it, no host is ranked or drained. */
  readonly scheduling?: SchedulingUseCases;
  /** Without it, no lease is shown or broken. */
  readonly leases?: LeaseUseCases;
  /** Each adds the routes of a feature. */
  readonly features?: readonly ((api: RouteContext) => void)[];
  readonly ports?: ApiPorts;
  /** Without it, there are no images to make VMs from. */
  readonly images?: ImageUseCases;
  /** Snapshots and templates. */
  readonly disks?: DiskUseCases;
  /** Without it, data that has no VM is closed to scoped tokens. */
  readonly data?: StoredData;
  /** Without it, deleted VMs cannot be restored. */
  readonly trash?: TrashUseCases;
  /** Without it, no VM of an inactive host can be shown, and no host be removed. */
  readonly hosts?: HostUseCases;
  /** Without it, no pool of files is shown. */
  readonly pools?: PoolUseCases;
  /** Without it, LUNs are only shown. */
  readonly luns?: LunUseCases;
  readonly volumePools?: VolumePoolUseCases;
  readonly networkPools?: NetworkPoolUseCases;
  /** Without it, no pool can be added or checked. */
  readonly poolProbe?: PoolChecking["probe"];
  /** Without it, there are no presets and no catalogue. */
  readonly defaults?: DefaultsUseCases;
  readonly stacks?: StackUseCases;
  readonly objects?: readonly ServedKind[];
  /** Without it, the memory of guests cannot be dumped. */
  readonly dump?: DumpUseCase;
  /** Without it, guests get no devices of this host. */
  readonly mappings?: MappingUseCases;
  /** Without it, the kernel's iSCSI initiator is left alone. */
  readonly iscsiSessions?: IscsiSessionUseCases;
  /** For requests of other hosts. Without it, no VM can be migrated to this host. */
  readonly arrivals?: MigrationTargetUseCases;
  /** Without it, VMs have no consoles. */
  readonly consoles?: ConsoleUseCases;
  /** Without it, there are no samples of the last hour. */
  readonly usage?: UsageUseCases;
  /** Without it, VMs have no screens. */
  readonly screens?: ScreenUseCases;
  /** Undefined if the cluster is not secured: then hosts join by Serf alone. */
  readonly admission?: Admission | undefined;
  readonly ca?: CaUseCases | undefined;
  /** Undefined if the cluster is not secured, or if this host is alone. */
  readonly gossipKeys?: GossipKeys | undefined;
  /** Undefined if the cluster is not secured. */
  readonly recertification?: RecertificationUseCases | undefined;
  /** Undefined if this host does not let everybody in. */
  readonly securing?: SecuringUseCases | undefined;
  /** Who has access. Undefined if the cluster is not secured: then nobody has to authenticate. */
  readonly access?: AccessUseCases | undefined;
  /** Without it, sessions end with the process. */
  readonly sessions?: SessionStore;
  /** Where browsers reach this host. */
  readonly origin?: () => string;
  /** Undefined if the cluster is not secured. */
  readonly secrets?: SecretUseCases | undefined;
  readonly oidcSecret?: OidcSecret | undefined;
  readonly problems?: ProblemUseCases;
  /** Without it, nothing is recorded. */
  readonly audit?: { readonly trail: AuditTrail; readonly auditing: Auditing };
  /** The operations of this host. */
  readonly operations: Operations;
  readonly inventory: Inventory;
  /** The UUID of this host, from libvirt. */
  readonly hostUuid: string;
  /** The cluster as this host sees it, or undefined if the host is alone. */
  readonly cluster?: OtherHosts["cluster"] | undefined;
  readonly peers?: PeerClient | undefined;
  /** Whether the shared storage answers. By default it always does. */
  readonly storage?: Responsive | undefined;
  /** Free space on the shared storage in MiB, or undefined if unknown. Must be quick. */
  readonly storageMiB?: () => Promise<number | undefined>;
  /** Since when libvirt has been away, UTC milliseconds; undefined while it is connected. */
  readonly stale: () => number | undefined;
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
  const { hostUuid, inventory, vms, operations, cluster, peers, metrics = new Metrics() } = o;
  const others = cluster && peers && { cluster, client: peers };
  const timeoutsMs = {
    read: READ_MS,
    change: CHANGE_MS,
    storage: LONG_WORK_MS,
  };
  const unsure = discreet(() => cluster?.unsure ?? o.hosts?.unsure);
  const forwarder = new Forwarder({ inventory, others, unsure, timeoutsMs });
  const routing = new Routing({ hostUuid, forwarder, unsure });
  const vmHosts = new VmHosts({ ...o, isSecured: o.access !== undefined });
  const own = o.capabilities && ownCapabilities(o.capabilities, { isSecured: o.access !== undefined });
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
      ...(peer?.prototype
        ? { runs: "prototype" }
        : peer && !peer.capabilities.has("ownership_records") && { runs: "earlier" }),
    };
  };
  const sessions = new Sessions(o.clock, o.sessions);
  const authentication = new Authentication(o.access, sessions);
  const definitionOf = async ({ uuid, host }: VmEntry) => {
    if (o.hosts?.hasAway(uuid)) return (await o.hosts.getAway(uuid)).def;
    if (host === hostUuid) return (await vms.get(uuid)).def;
    const answer = await forwarder.read(host, `/vms/${uuid}`, READ_MS, AbortSignal.timeout(READ_MS));
    const { success, data } = VmSchema.safeParse(answer);
    if (!success) throw new VirtxError("unreachable", "the answer of its host is not a VM");
    return data.def;
  };
  const endpoints = new Endpoints({
    routing,
    vmHosts,
    guard: new TokenGuard({ ...o, networks: o.ports?.networks, definitionOf }),
    bodies: new BodyReader(o.bodies),
    authentication,
    auditing: o.audit?.auditing,
    storage: o.storage,
  });
  const tracking = new Tracking(o);
  const feed = new EventFeed({
    inventory,
    hostUuid,
    memberOf,
    operations,
    watchHa: o.ports?.watchHa,
    relayTo: others &&
      ((listener) => new OperationRelay({ inventory, others, hostUuid, listener, log: o.log })),
  });
  addVmOperations(endpoints, { vms, tracking, hosts: o.hosts, vmHosts });
  addRunstateOperations(endpoints, { vms, tracking });
  const stopping = new AbortController();
  addBatchOperation(endpoints, {
    tracking,
    send: (request, connection) => pipeline.fetch(request, connection),
    stopping: stopping.signal,
  });
  addGuestOperations(endpoints, { vms, clock: o.clock });
  const isPrototype = (host: string) => cluster?.member(host)?.peer.prototype ?? false;
  addInventoryOperations(endpoints, { ...o, forwarder, memberOf, isPrototype, unsure });
  addEventOperations(endpoints, feed);
  addOperationOperations(endpoints, { operations, inventory, hostUuid, forwarder, others });
  const { trash, storage } = o;
  const signer = () => o.ca?.signers.any();
  const catchUp = async () => await o.access?.refresh();
  const firstSigner = () => o.ca?.signers.first;
  if (o.hosts) {
    const isActive = (host: string) => cluster?.member(host)?.cstate === HostState.active;
    // A host that leaves cannot wait for its own end.
    const remover = (host: string) => o.ca?.signers.any(host);
    addHostOperations(endpoints, {
      hosts: o.hosts,
      access: o.access,
      remover,
      ca: o.ca,
      isActive,
      self: hostUuid,
      log: o.log,
    });
  }
  if (o.pools) {
    const lookup = {
      pools: o.pools,
      luns: o.luns,
      volumePools: o.volumePools,
      networkPools: o.networkPools,
      inventory,
      hostUuid,
      forwarder,
    };
    addStorageOperations(endpoints, lookup);
    if (o.luns) addLunOperations(endpoints, { ...lookup, luns: o.luns, tracking });
    if (o.volumePools) addVolumePoolOperations(endpoints, { ...lookup, volumePools: o.volumePools });
    addIscsiOperations(endpoints, lookup);
    if (o.networkPools) {
      addNetworkPoolOperations(endpoints, { ...lookup, networkPools: o.networkPools, signer, catchUp });
    }
    if (o.poolProbe) addPoolCheckOperations(endpoints, { ...lookup, probe: o.poolProbe, signer, catchUp });
  }
  if (o.scheduling) {
    addPlacementOperations(endpoints, { ...o.scheduling, inventory, definitionOf });
    addDrainOperations(endpoints, o.scheduling);
  }
  if (o.defaults) addDefaultsOperations(endpoints, o.defaults);
  for (const kind of o.objects ?? []) addObjectOperations(endpoints, kind, { ...o, forwarder });
  if (o.stacks) addStackOperations(endpoints, o.stacks);
  if (o.dump) addDumpOperation(endpoints, o.dump, tracking);
  if (o.usage) addUsageOperations(endpoints, { usage: o.usage, inventory });
  if (o.mappings) addMappingOperations(endpoints, o.mappings);
  if (o.iscsiSessions) addIscsiSessionOperations(endpoints, o.iscsiSessions);
  addDeviceOperations(endpoints, { access: o.access, signer });
  if (o.leases) addLeaseOperations(endpoints, o.leases);
  addOvaOperations(endpoints, { vms, tracking, storage, haPolicyOf: o.ports?.haPolicyOf });
  if (o.images) addImageOperations(endpoints, { images: o.images, tracking, storage });
  for (const add of [addSnapshotOperations, addTemplateOperations, addDiskOperations]) {
    if (o.disks) add(endpoints, { ...o, disks: o.disks, tracking, workflows: vms.workflows });
  }
  if (trash) addTrashOperations(endpoints, trash);
  addServiceOperations(endpoints, { ...o, metrics });
  if (o.problems) addProblemOperations(endpoints, o.problems);
  addDiscoveryOperation(endpoints, { inventory, hostUuid, memberOf });
  metrics.gauge(
    "virtxd_event_streams",
    "Clients and hosts that follow the events of this host",
    () => feed.streams,
  );
  if (o.audit) addAuditOperations(endpoints, { trail: o.audit.trail, hostUuid });
  addTokenOperations(endpoints, { access: o.access, signer, clock: o.clock });
  addSessionOperations(endpoints, { sessions, access: o.access, origin: o.origin });
  addPage(endpoints);
  addOidcOperations(endpoints, { access: o.access, secret: o.oidcSecret, signer });
  addSecretOperations(endpoints, { secrets: o.secrets, signer, catchUp });
  if (cluster) addClusterOperations(endpoints, cluster);
  if (o.admission) addJoinOperations(endpoints, o.admission, o.gossipKeys, firstSigner);
  if (o.ca) addCaOperations(endpoints, o.ca, catchUp);
  if (o.recertification) addRecertificationOperations(endpoints, o.recertification, firstSigner);
  if (o.securing) {
    const self = () => ({ uuid: hostUuid, name: inventory.host(hostUuid)?.def.name ?? "" });
    addSecuringOperations(endpoints, o.securing, self);
  }
  if (cluster && o.arrivals) addMigrationOperations(endpoints, o.arrivals);
  const gateway = new ConsoleGateway({ ...o, metrics, routing, forwarder, vmHosts });
  if (o.consoles) addConsoleOperations(endpoints, gateway, o.consoles);
  if (o.screens) addScreenOperations(endpoints, gateway, o.screens);
  const api: RouteContext = {
    endpoints, tracking, forwarder, gateway, inventory, hostUuid, clock: o.clock, log: o.log, vms, scheduling: o.scheduling, definitionOf,
    peerOf: (host) => cluster?.member(host)?.peer, signer, catchUp,
  };
  for (const addRoutes of o.features ?? []) addRoutes(api);
  const pipeline: RequestPipeline = new RequestPipeline({
    guard: new BrowserGuard(() => ownNames(o), o.isSiteName),
    authentication,
    auditing: o.audit?.auditing,
    isInsecure: o.isInsecure,
    log: o.log,
    metrics,
    level: () => o.logLevel.get(),
    clock: o.clock,
    stale: o.stale,
    clusterStale: () => cluster?.staleSince,
    unsure,
    inner: (exchange) => endpoints.fetch(exchange),
  });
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
