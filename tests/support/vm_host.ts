// SPDX-License-Identifier: GPL-2.0-or-later
import { BackupService } from "../../lib/features/backups/server/service.ts";
import { ClusterObjects } from "../../lib/registry/cluster_objects.ts";
import { systemClock } from "../../lib/std/clock.ts";
import type { FaultHook } from "../../lib/std/fault.ts";
import type { Health } from "../../lib/diagnostics/health.ts";
import { type Logger, silentLogger } from "../../lib/diagnostics/log.ts";
import { ClusterPlatform } from "../../lib/host/cluster_platform.ts";
import { platformRecords } from "../../lib/registry/platform_record.ts";
import { Equipment } from "../../lib/host/equipment.ts";
import { VirtxError } from "../../lib/model/error.ts";
import { baseRecords } from "../../lib/registry/base_record.ts";
import type { HaRecords } from "../../lib/registry/ha_records.ts";
import { hostRecords } from "../../lib/registry/host_record.ts";
import { HOST_SETTINGS } from "../../lib/registry/host_settings.ts";
import { Journal } from "../../lib/registry/journal.ts";
import { lunRecords } from "../../lib/registry/lun_record.ts";
import { MigrationRecords } from "../../lib/registry/migration_record.ts";
import { nameRecords } from "../../lib/registry/name_record.ts";
import { type DiskRecords, diskRecords, type VmRecords, vmRecords } from "../../lib/registry/ownership.ts";
import { SecretDefinitions } from "../../lib/registry/secret_definitions.ts";
import type { RecordSeal } from "../../lib/registry/record_seal.ts";
import { Registry } from "../../lib/registry/registry.ts";
import { SignsOfLife } from "../../lib/registry/signs_of_life.ts";
import type { Storage, StorageOptions } from "../../lib/storage/host/storage.ts";
import { type AssociationProvider, VmHooks } from "../../lib/vm/interfaces/hooks.ts";
import type { MigrationPeers } from "../../lib/vm/interfaces/migration_peers.ts";
import { createVmService, type VmService } from "../../lib/vm/service/service.ts";
import type { BackupServices } from "../../lib/features/backups/server/targets.ts";
import { backupServices } from "./backup_services.ts";
import { MonitoredHost } from "./monitored_host.ts";
import { SharedStorage } from "./shared_storage.ts";
import { TempDir } from "./temp_dir.ts";
import { TestDriverHost } from "./test_driver.ts";
import { RemoteVms } from "../../lib/vm/ownership/remote_vms.ts";
import { RESERVATIONS } from "../../lib/registry/reservations.ts";
import { SAVED_ASSOCIATIONS, SavedAssociations } from "../../lib/registry/saved_associations.ts";
import type { Timers } from "../../lib/std/timers.ts";
import type { OtherHosts } from "../../lib/vm/interfaces/other_hosts.ts";

type VmsWithBackups = VmService & { readonly backupService: BackupService };

/** For a host without a cluster. */
const NO_PEERS: MigrationPeers = {
  areKnown: true,
  address: () => undefined,
  isPrototype: () => false,
  check: alone,
  look: alone,
  lookBeyondSerf: alone,
  seeArrival: alone,
  resume: alone,
  discard: alone,
  copies: alone,
  sendChunk: alone,
};

function alone(host: string): Promise<never> {
  return Promise.reject(new VirtxError("unreachable", `host ${host} is not known`));
}

/** The use cases with libvirt's test driver and real storage in a temporary directory. */
export class VmHost implements AsyncDisposable {
  private constructor(
    readonly host: MonitoredHost,
    readonly shared: SharedStorage,
    readonly storage: Storage,
    readonly registry: Registry,
    readonly journal: Journal,
    readonly secrets: SecretDefinitions,
    readonly trashSecrets: SecretDefinitions,
    readonly diskRecords: DiskRecords,
    readonly vmRecords: VmRecords,
    readonly migrations: MigrationRecords,
    readonly equipment: Equipment,
    readonly backupServices: BackupServices,
    readonly vms: VmsWithBackups,
    readonly startVms: () => VmsWithBackups,
    readonly resources: AsyncDisposableStack,
  ) {}

  static async start(
    fault?: FaultHook,
    peers: MigrationPeers = NO_PEERS,
    log: Logger = silentLogger,
    seal?: RecordSeal,
    more: {
      readonly storage?: Partial<StorageOptions>;
      readonly wipesLuns?: boolean;
      readonly health?: Health;
      readonly clock?: () => number;
      readonly timers?: Timers;
      readonly others?: OtherHosts;
      readonly associations?: (shared: SharedStorage, host: string) => readonly AssociationProvider[];
      readonly haRecords?: (shared: SharedStorage) => HaRecords;
    } = {},
  ): Promise<VmHost> {
    await using resources = new AsyncDisposableStack();
    const libvirt = resources.use(await TestDriverHost.create([]));
    const host = resources.use(await MonitoredHost.start(libvirt.uri));
    const shared = resources.use(await SharedStorage.create());
    const { hypervisor, inventory, monitor } = host;
    const place = { tree: shared.tree, hostUuid: monitor.uuid, log };
    const registry = new Registry({ ...place, seal });
    const journal = new Journal({ ...place, fault });
    const secrets = new SecretDefinitions(`${resources.use(await TempDir.create()).path}/secrets`, fault);
    const trashSecrets = new SecretDefinitions(`${resources.use(await TempDir.create()).path}/secrets`);
    const records = diskRecords(place);
    const holders = vmRecords(place);
    const migrations = new MigrationRecords(place);
    const storage = shared.storage(more.storage);
    const mappingsFile = `${resources.use(await TempDir.create()).path}/mappings`;
    const equipment = new Equipment({ libc: shared.libc, hypervisor, monitor, mappingsFile });
    const platform = new ClusterPlatform({
      hypervisor,
      monitor,
      inventory,
      storage,
      records: platformRecords(shared.tree),
      clock: Date.now,
    });
    const forBackups = backupServices(shared, monitor.uuid);
    const clock = more.clock ?? systemClock;
    const debtFile = resources.use(await TempDir.create()).at("owed.json");
    const startVms = () => {
      const hooks = new VmHooks();
      hooks.associations.push(...more.associations?.(shared, monitor.uuid) ?? []);
      const vms = createVmService({
        equipment,
        platform,
        hypervisor,
        monitor,
        inventory,
        storage,
        registry,
        journal,
        secrets,
        trashSecrets,
        diskRecords: records,
        hooks,
        vmRecords: holders,
        nameRecords: nameRecords(shared.tree),
        remoteVms: new RemoteVms(new ClusterObjects(RESERVATIONS, { tree: shared.tree })),
        hostRecords: hostRecords(shared.tree),
        hostSettings: new ClusterObjects(HOST_SETTINGS, { tree: shared.tree }),
        baseRecords: baseRecords(place),
        lunRecords: lunRecords(shared.tree),
        signs: new SignsOfLife(shared.tree),
        savedAssociations: more.associations &&
          new SavedAssociations(new ClusterObjects(SAVED_ASSOCIATIONS, { tree: shared.tree })),
        haRecords: more.haRecords?.(shared),
        migrations,
        peers,
        health: more.health,
        wipesLuns: more.wipesLuns,
        debtFile,
        timers: more.timers,
        others: more.others,
        clock,
        log,
        fault,
      });
      const backupService = new BackupService({
        ...vms.primitives,
        index: vms.index,
        hooks,
        backupServices: forBackups,
        sockets: `${shared.root}/nbd-${monitor.uuid.slice(-8)}`,
        health: more.health,
        ...{ hypervisor, monitor, inventory, platform, storage, clock, log, fault },
      });
      backupService.registerRecovery(hooks);
      return { ...vms, backupService };
    };
    const vms = resources.use(startVms());
    return new VmHost(
      host,
      shared,
      storage,
      registry,
      journal,
      secrets,
      trashSecrets,
      records,
      holders,
      migrations,
      equipment,
      forBackups,
      vms,
      startVms,
      resources.move(),
    );
  }

  /** Restarts the use cases, like a restart of virtxd, with recovery. */
  async restart(): Promise<VmsWithBackups> {
    await this.vms[Symbol.asyncDispose]();
    const next = this.startVms();
    await next.recover();
    return next;
  }

  /**
   * Returns everything that a change can affect: domains, registry, files, and whether the journal is empty.
   */
  async state(): Promise<unknown> {
    const uuids = (await this.host.hypervisor.domains()).map(({ uuid }) => uuid).sort();
    return {
      domains: Object.fromEntries((await this.host.hypervisor.definitions(uuids, String)).found),
      registry: (await this.registry.list()).sort(),
      files: await this.shared.names(),
      open: (await this.journal.list()).length,
      owned: await this.owned(),
    };
  }

  /** Returns the disks that have a recorded owner. */
  async owned(): Promise<string[]> {
    const { tree } = this.shared;
    const directory = ".virtxd/disks";
    const isMissing = (await tree.missing(directory)).length > 0;
    const keys = isMissing ? [] : await tree.files.directories(tree.at(directory));
    const records = await Promise.all(keys.map((key) => this.diskRecords.read(key)));
    return records.flatMap((record) => record?.value?.path ?? []).sort();
  }

  /** Makes the record of a disk older, by an hour unless told otherwise. @param key of the disk */
  async age(key: string, ms = 3_600_000): Promise<void> {
    const then = new Date(Date.now() - ms);
    const { generation } = await this.diskRecords.read(key) ?? {};
    await Deno.utime(`${this.shared.root}/.virtxd/disks/${key}/${generation}.json`, then, then);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.resources.disposeAsync();
  }
}
