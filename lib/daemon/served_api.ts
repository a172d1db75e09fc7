// SPDX-License-Identifier: GPL-2.0-or-later
import { SessionStore } from "../access/session_store.ts";
import { createApp } from "../api/app.ts";
import { Listeners } from "../api/listeners/listen.ts";
import type { SocketAddress } from "../std/address.ts";
import { addGuestMetrics } from "../host/vm_metrics.ts";
import { methodsOf } from "../std/methods_of.ts";
import type { PoolProbe } from "../storage/pool_probe.ts";
import { OpenIscsi } from "../storage/drivers/iscsi/open_iscsi.ts";
import { StorageRoom } from "../storage/free_space.ts";
import { VmConsoles } from "../vm/guest/consoles.ts";
import { GuestFigures } from "../vm/guest/guest_figures.ts";
import { VmScreens } from "../vm/guest/screens.ts";
import { LocalPools } from "../vm/local_pools.ts";
import { StoredData } from "../vm/ownership/stored_data.ts";
import { IscsiSessions } from "../vm/luns/iscsi_sessions.ts";
import type { Admission } from "../cluster/admission.ts";
import type { GossipKeys } from "../cluster/gossip_keys.ts";
import { openAudit } from "./audit.ts";
import type { Certificates } from "./certificates.ts";
import type { Core } from "./feature.ts";
import type { LogThreshold } from "./log.ts";
import type { OpenFeatures } from "./open_features.ts";
import { lazyPoolFiles } from "./pool_files.ts";
import { readiness } from "./readiness.ts";
import { operationWarning } from "../host/exposed_vms.ts";
import { objectEffects } from "../vm/associations/object_effects.ts";
import { openScheduling } from "./scheduling.ts";
import type { Config } from "./settings.ts";
import type { SharedStorage } from "./shared_storage.ts";
import { openSiteCertificate } from "./site_certificate.ts";
import { socketGroup } from "./socket_group.ts";
import type { StartContext } from "./start_context.ts";
import { step } from "./start_failure.ts";

/** Serves the API at the configured addresses. @throws StartFailure */
export async function serveApi(
  held: AsyncDisposableStack,
  context: StartContext,
  parts: Core & {
    readonly features: OpenFeatures;
    readonly admission: Admission | undefined;
    readonly gossipKeys: GossipKeys | undefined;
    readonly certificates: Certificates | undefined;
  },
  logLevel: LogThreshold,
): Promise<Listeners> {
  const { config, version, directories, credentials, clock, log, health, metrics } = context;
  const { hostUuid, hypervisor, monitor, inventory, cluster, peers } = parts;
  const { files, storage, vms, hosts, operations, deleted, problems } = parts;
  const room = new StorageRoom(() => storage.room.freeMiB(), clock);
  const audit = await openAudit(held, context, parts);
  const { admissionControl, scheduler } = openScheduling(held, context, parts);
  const isOpen = credentials === undefined && config.listen.length > 0;
  const { defaults, volumePools, hostSettings } = parts.objects;
  const site = await openSiteCertificate(held, context);
  const guestFigures = held.use(new GuestFigures({ hypervisor, monitor, clock, log }));
  addGuestMetrics(metrics, monitor, guestFigures);
  const api = createApp({
    audit,
    vms: admissionControl.guard(vms),
    scheduling: { scheduler, hostSettings: parts.hostSettings, platform: parts.platform },
    effectsOf: (edit) => objectEffects({ hooks: parts.hooks, inventory, files, log }, edit),
    riskOf: (operation, vm) => operationWarning(parts, operation, vm),
    hosts,
    unsure: parts.unsure,
    standInReason: context.standInReason,
    isAccused: () => cluster.isAccused,
    operations,
    admission: parts.admission,
    ca: parts.ca,
    gossipKeys: parts.gossipKeys,
    recertification: parts.certificates,
    securing: config.insecure ? context.securing : undefined,
    access: parts.access,
    sessions: held.use(await SessionStore.open(directories.stateFile(hostUuid, "sessions.json"), log)),
    origin: (): string =>
      originOf(listeners.addresses.slice(0, config.listen.length), inventory.host(hostUuid)?.def.name),
    secrets: parts.secrets.service,
    oidcSecret: parts.secrets.oidc,
    features: parts.features.routes,
    ports: parts.features.apiPorts,
    trash: admissionControl.guardTrash(deleted),
    images: {
      uploads: storage.images.uploads,
      list: () => storage.images.list(),
      add: (...args) => storage.images.add(...args),
      checkAdd: (options) => storage.images.checkAdd(options),
      delete: (name, mode) =>
        storage.images.delete(name, (paths) => vms.owners.users(paths, "", "any"), mode),
    },
    disks: vms.disks,
    leases: storage.leases,
    pools: new LocalPools({ watch: parts.poolWatch, monitor, storage: parts.storage }),
    defaults,
    objects: [
      { id: "VolumePoolObject", objects: volumePools, ...methodsOf(vms.volumePools.watch, "problemOf") },
      { id: "HostSettingsObject", objects: hostSettings },
    ],
    data: new StoredData({
      storage,
      files,
      defaults,
      lastOwners: parts.lastOwners,
      vmOwners: parts.vmOwners,
    }),
    dump: (uuid, mode) =>
      vms.dump(uuid, { directory: directories.stateFile(hostUuid, "dumps"), libc: parts.libc }, mode),
    mappings: () => parts.equipment.mappings(),
    stacks: { members: parts.objects.stacks, locks: parts.stackLocks, inventory },
    remoteVms: vms.primitives.remoteVms,
    luns: vms.luns,
    volumePools: vms.volumePools,
    networkPools: vms.networkPools,
    poolChecks: {
      probe: lazyPoolProbe(held, context, parts),
      failedChecks: storage.pools.failedChecks,
      isBackupsOnly: (path) => storage.pools.isBackupsOnly(path),
      isMountPoint: (path) => storage.pools.isMountPoint(path),
      assignHost: (path, host) => storage.pools.assignHost(path, host),
      nfsMounts: () => parts.features.apiPorts.nfsMounts?.(),
      removalWarning: (path) => parts.features.apiPorts.poolRemovalWarning?.(path),
    },
    poolFiles: lazyPoolFiles(held, context, parts),
    iscsiSessions: new IscsiSessions({
      initiator: new OpenIscsi(parts.libc),
      chap: parts.secrets.chap,
      storage,
      users: (paths) => vms.deviceUsers(paths),
    }),
    arrivals: vms,
    consoles: new VmConsoles({ hypervisor, monitor, inventory }),
    usage: {
      ...methodsOf(monitor.usage, "figures", "samples"),
      ...methodsOf(guestFigures, "facts", "metrics"),
    },
    screens: new VmScreens({ hypervisor, monitor, inventory }),
    inventory,
    hostUuid,
    cluster,
    peers,
    storage: files,
    version,
    stale: () => context.standInReason ? undefined : monitor.staleSince,
    storageMiB: () => room.mib(),
    readiness: () => readiness(parts, health),
    problems,
    beforeScrape: () => problems.merged.update(1_000),
    isInsecure: isOpen,
    isSiteName: (name) => site?.pairFor(name) !== undefined,
    logLevel,
    clock,
    log,
    metrics,
  });
  if (isOpen) {
    log.warn("everybody who reaches this host controls all VMs (--insecure)", {
      hint: "virtx cluster secure ends that on all hosts",
    });
  } else if (config.listen.length === 0 && config.socket === null) {
    log.warn("the API is off: there is neither a socket nor an address", {
      hint: "remove --socket none, or add --listen",
    });
  }
  const group = await step(
    "create it with groupadd --system, and add users with usermod --append --groups",
    () => socketGroup(config),
  );
  const clients = {
    isStrict: config.tlsMinimum === "1.3",
    clientAuthorities: context.clientAuthorities,
    site,
  };
  const addresses = [
    ...config.listen.map((address) => credentials ? { ...address, tls: credentials, ...clients } : address),
    ...(config.socket === null ? [] : [{ path: config.socket, group }]),
    ...(credentials && !context.standInReason
      ? hostAddresses(config).map((address) => ({ ...address, credentials }))
      : []),
  ];
  const listeners: Listeners = await step(
    `ss -ltnxp shows who listens where, ip address the addresses of this host; a socket has to be below ${directories.run}`,
    () => Listeners.open(api, addresses, { health, log }),
  );
  return listeners;
}

/** The listener that a browser on another machine is most likely to reach. */
function originOf(urls: readonly string[], hostName = "localhost"): string {
  const url = urls.find((url) => !/\/\/(127\.|\[::1\]|localhost)/.test(url)) ?? urls[0] ?? "";
  return url.replace(/(?<=\/\/)(0\.0\.0\.0|\[::\])/, hostName);
}

/** Loads the code that checks pools when a check needs it. */
function lazyPoolProbe(
  held: AsyncDisposableStack,
  { fault }: StartContext,
  { tree, poolWatch: watch, storage: { pools } }: SharedStorage,
): PoolProbe["step"] {
  let probe: PoolProbe | undefined;
  held.defer(() => probe?.[Symbol.dispose]());
  return async (step) => {
    const { PoolProbe } = await import("../storage/pool_probe.ts");
    return await (probe ??= new PoolProbe({ tree, watch, pools, fault })).step(step);
  };
}

/** Where other hosts reach this one by mutual TLS. */
function hostAddresses({ listen, hostPort }: Config): readonly SocketAddress[] {
  const names = new Set(listen.map(({ hostname }) => hostname));
  const all = names.values().filter((name) => name === "0.0.0.0" || name === "::").toArray();
  // An address cannot be had beside one that includes it.
  return (all.length > 0 ? all : [...names]).map((hostname) => ({ hostname, port: hostPort }));
}
