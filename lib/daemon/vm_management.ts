// SPDX-License-Identifier: GPL-2.0-or-later
import { ClusterPlatform } from "../host/cluster_platform.ts";
import { Equipment } from "../host/equipment.ts";
import { HttpMigrationPeers } from "../peers/http_migrations.ts";
import { unlessMissing } from "../posix/unless_missing.ts";
import { baseRecords } from "../registry/base_record.ts";
import { HaRecords } from "../registry/ha_records.ts";
import { hostRecords } from "../registry/host_record.ts";
import type { HostSettingsRecords } from "../registry/host_settings.ts";
import { Journal } from "../registry/journal.ts";
import { lunRecords } from "../registry/lun_record.ts";
import { machineRecords } from "../registry/machine_record.ts";
import { MigrationRecords } from "../registry/migration_record.ts";
import { nameRecords } from "../registry/name_record.ts";
import { diskRecords, lastOwnerRecords, vmOwnerRecords, vmRecords } from "../registry/ownership.ts";
import { platformRecords } from "../registry/platform_record.ts";
import { Registry } from "../registry/registry.ts";
import { SecretDefinitions } from "../registry/secret_definitions.ts";
import { RunningLists } from "../registry/running_lists.ts";
import { listRunningGuests } from "../vm/leases/running_guests.ts";
import { SignsOfLife } from "../registry/signs_of_life.ts";
import { systemTimers } from "../std/timers.ts";
import { DeletedVms } from "../vm/changes/deleted_vms.ts";
import { Autostart } from "../vm/guest/autostart.ts";
import { VmHooks } from "../vm/interfaces/hooks.ts";
import { MixedPeers } from "../vm/migration/mixed_peers.ts";
import { Operations } from "../vm/operations/operations.ts";
import { KnownHosts } from "../vm/ownership/known_hosts.ts";
import { LastOwners } from "../vm/ownership/last_owners.ts";
import { vmsWithData } from "../vm/ownership/stored_data.ts";
import { VmOwners } from "../vm/ownership/vm_owners.ts";
import { createVmService, type VmService } from "../vm/service/service.ts";
import type { Access } from "./access.ts";
import { askedHosts } from "./asked_hosts.ts";
import type { OtherHosts } from "./cluster.ts";
import type { LocalHost } from "./local_host.ts";
import { supports } from "../model/storage/disk_ref.ts";
import { withMeasuredSizes } from "../vm/vm_details.ts";
import type { SharedStorage } from "./shared_storage.ts";
import type { StartContext } from "./start_context.ts";
import { step } from "./start_failure.ts";
import { operationWarning } from "../host/exposed_vms.ts";
import { crashCause } from "../libvirt/crash_cause.ts";
import { END_OPERATION } from "../model/guest_end.ts";
import { newIdOfHost } from "../model/cluster/host_id.ts";
import { EndLog } from "../vm/guest/end_log.ts";
import { RemoteVms } from "../vm/ownership/remote_vms.ts";
import { RESERVATIONS } from "../registry/reservations.ts";
import { SAVED_ASSOCIATIONS, SavedAssociations } from "../registry/saved_associations.ts";

/** The use cases, and the records on which they are based. */
export interface VmManagement {
  readonly vms: VmService;
  readonly equipment: Equipment;
  readonly hooks: VmHooks;
  readonly platform: ClusterPlatform;
  readonly operations: Operations;
  readonly hosts: KnownHosts;
  /** Why this host may not know all hosts and VMs. Undefined if it does. */
  readonly unsure: () => string | undefined;
  readonly deleted: DeletedVms;
  readonly lastOwners: LastOwners;
  readonly vmOwners: VmOwners;
  readonly autostart: Autostart;
  readonly ends: EndLog;
  readonly registry: Registry;
  readonly hostSettings: HostSettingsRecords;
  readonly haRecords: HaRecords;
  /** Records that have to be removed when nobody needs them. */
  readonly ownership: readonly { sweep(): Promise<void> }[];
}

/**
 * Constructs the use cases. They can be used after {@link recoverVms}.
 * @throws StartFailure
 */
export async function openVms(
  held: AsyncDisposableStack,
  context: StartContext,
  parts: LocalHost & OtherHosts & SharedStorage & Access,
): Promise<VmManagement> {
  const { directories, clock, log, health, fault } = context;
  const { hostUuid, hypervisor, monitor, inventory, cluster, peers } = parts;
  const { files, tree, mount, storage, seals, objects: { hostSettings } } = parts;
  const due = `${directories.run}/${hostUuid}.autostart`;
  const hooks = new VmHooks();
  let hasBooted = false;
  const operations: Operations = held.use(
    await step(`can ${directories.run} be written?`, async () => {
      const path = `${directories.run}/${hostUuid}.operations`;
      // Every version makes that file, so without it this is the first virtxd since the host has booted.
      hasBooted = parts.wasSoftRebooted || await unlessMissing(Deno.stat(path)) === undefined;
      if (hasBooted) await Deno.writeTextFile(due, "");
      const vmName = (vm: string): string | undefined => inventory.vm(vm)?.name ?? hooks.foreignVmName(vm);
      return await Operations.open({
        host: hostUuid,
        clock,
        log,
        vmName,
        riskOf: (op, vm) => operationWarning(parts, op, vm),
        crashSince: (vm, since) => ends.crashSince(vm, since),
      }, path);
    }),
  );
  const registry = new Registry({ tree, hostUuid, seal: seals?.definitions, fault });
  const disks = diskRecords({ tree, fault });
  const holders = vmRecords({ tree, fault });
  const detached = lastOwnerRecords(tree);
  const scopes = () => parts.access?.scopes ?? [];
  const vmOwners = new VmOwners({
    records: vmOwnerRecords(tree),
    inventory,
    hostUuid,
    scopes,
    groupTags: async () => await hooks.networks?.groupTags(),
    log,
  });
  const lastOwners = new LastOwners({ records: detached, storage, hostUuid, scopes, vmOwners, clock, log });
  const haRecords = new HaRecords({ tree, seal: seals?.ha, fault });
  const records = hostRecords(tree);
  const bases = baseRecords({ tree, log });
  const trashSecrets = new SecretDefinitions(directories.stateFile(hostUuid, "trash-secrets"));
  const equipment = new Equipment({
    whyNoNetwork: async (name, vm) => await hooks.networks?.whyNot(name, vm),
    libc: parts.libc,
    hypervisor,
    monitor,
    mappingsFile: directories.stateFile(hostUuid, "mappings"),
    secretFor: async (name) => await parts.secrets.stored?.forCloudInit(name),
  });
  const platform = new ClusterPlatform({
    ...parts,
    records: platformRecords(tree),
    clock,
  });
  const unasked = (op: string, vm: string) => ({ id: newIdOfHost(hostUuid), op, vm, by: "virtxd" });
  const ends: EndLog = held.use(
    new EndLog({
      file: directories.stateFile(hostUuid, "guests.json"),
      hasBooted,
      monitor,
      hypervisor,
      leases: storage.leases,
      crashCause,
      health,
      announce: (vm, end) =>
        operations.run(unasked(END_OPERATION, vm), (control) => {
          control.warn(end.why);
          return Promise.resolve(end);
        }),
      clock,
      log,
    }),
  );
  if (!context.standInReason) {
    await ends.start();
    held.use(listRunningGuests({ monitor, storage, lists: new RunningLists(tree), log }));
  }
  const vms: VmService = held.use(
    createVmService({
      track: (op, vm, work) => operations.run(unasked(op, vm), work).done,
      ends,
      equipment,
      hooks,
      platform,
      hypervisor,
      monitor,
      inventory,
      storage,
      registry,
      journal: new Journal({ tree, hostUuid, log, seal: seals?.journal, health, fault }),
      secrets: new SecretDefinitions(directories.stateFile(hostUuid, "secrets"), fault),
      trashSecrets,
      diskRecords: disks,
      lastOwners,
      vmRecords: holders,
      nameRecords: nameRecords(tree),
      remoteVms: new RemoteVms(parts.kinds.of(RESERVATIONS)),
      hostRecords: records,
      hostSettings,
      baseRecords: bases,
      lunRecords: lunRecords(tree),
      haRecords,
      hasOlderHosts: () =>
        Iterator.from(cluster.hosts()).some(({ peer }) =>
          peer.uuid !== hostUuid && !peer.capabilities.has("optional_leases")
        ),
      savedAssociations: new SavedAssociations(parts.kinds.of(SAVED_ASSOCIATIONS)),
      wipesLuns: context.config.wipeLuns,
      signs: new SignsOfLife(tree),
      debtFile: directories.stateFile(hostUuid, "owed.json"),
      rekeyRecords: context.rekeyRecords,
      migrations: new MigrationRecords({ tree, hostUuid, log, seal: seals?.journal, health, fault }),
      others: askedHosts(parts),
      peers: new MixedPeers({
        peers: new HttpMigrationPeers({ cluster, client: peers }),
        remotes: hypervisor.remotes,
        inventory,
        hear: (event) => cluster.receiveFor(event),
      }),
      clock,
      log,
      health,
      fault,
    }),
  );
  if (!context.standInReason) await vms.primitives.owed.open();
  held.use(files.onReturn(() => vms.storageReturned()));
  held.use(mount.onReturn(() => vms.storageReturned()));

  const hosts = held.use(
    new KnownHosts({
      cluster,
      inventory,
      records,
      machines: machineRecords({ tree, log }),
      bases,
      registry,
      self: hostUuid,
      refusal: (depth) => storage.refusal(depth),
      sized: (def, xml) =>
        withMeasuredSizes(def, xml, { storage, log }, ({ path }) => supports(path, "copy")),
      // Its clock must stay the real one, which it compares with the ages of files.
      timers: { now: systemTimers.now, after: context.timeScale.timers.after },
      log,
    }),
  );
  const deleted = new DeletedVms({
    hostUuid,
    trash: storage.trash,
    inventory,
    registry,
    ...vms.forTrash,
    secrets: trashSecrets,
    vmOwners,
    log,
  });
  const autostart = held.use(
    new Autostart({
      due,
      monitor,
      hypervisor,
      storage,
      vmRecords: holders,
      isProtected: (vm) => haRecords.isProtected(vm),
      boot: (vm) => vms.boot(vm, { cloud_init: [] }),
      ends,
      restart: (vm, lastCheck) =>
        operations.run(
          unasked("VmBoot", vm),
          (control) => vms.guests.boot(vm, { cloud_init: [] }, { control, lastCheck }),
        ).done,
      timers: systemTimers,
      log,
    }),
  );
  const sweepOwners = (): Promise<void> => vmOwners.sweep(() => vmsWithData({ storage, lastOwners }));
  return {
    vms,
    equipment,
    hooks,
    platform,
    operations,
    hosts,
    unsure: () => cluster.unsure ?? hosts.unsure,
    deleted,
    lastOwners,
    vmOwners,
    autostart,
    ends,
    registry,
    hostSettings,
    haRecords,
    ownership: [disks, holders, haRecords, detached, vms.nameClaims, { sweep: sweepOwners }],
  };
}

/**
 * Settles what the previous virtxd left unfinished: now, or when the storage is back.
 * @throws StartFailure
 */
export async function recoverVms(
  { directories, lateMounts }: StartContext,
  { recovery, identity, files, seals, vms, operations }: SharedStorage & VmManagement,
): Promise<void> {
  await step(`can ${directories.shared} be read and written?`, () =>
    recovery.begin(async () => {
      await lateMounts?.poolsTried();
      await identity.renew();
      await files.whileAnswering(vms.recover());
      seals?.recovered();
      // Batches send requests, so the API resumes them.
      await operations.settle(
        (...interrupted) => vms.resumeOperation(...interrupted),
        ({ op }) => op !== "VmBatch",
      );
      // Last, so that the workflows that go on start their guests themselves.
      await vms.primitives.owed.recover("start");
    }));
}
