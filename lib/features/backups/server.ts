// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Backups: full and incremental copies of a VM, their schedules, off-site copies, restores and drills.
 *
 * server/backups.ts takes a backup, by QEMU's dirty bitmaps (guest_backup.ts) or the storage's own snapshots
 * (native_backup.ts). schedule.ts runs the jobs for this host's VMs, check_schedule.ts their verifications
 * and drills, and gaps.ts reports what is late. offsite.ts and targets.ts drive restic, and vault/ pulls
 * backups from another cluster. model/restore/ plans a restore, and server/restores.ts runs it as a create or
 * an update. That is why the store itself, storage/backups/, belongs to the core.
 */
import type { FeatureHost, ServerFeature } from "../../daemon/feature.ts";
import { logPeriodicFailure } from "../../diagnostics/defect.ts";
import { VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import { WorkSlots } from "../../registry/work_slots.ts";
import { inBackground } from "../../std/background.ts";
import { isLoopback } from "../../daemon/value_types.ts";
import { ID_FILE } from "../../storage/storage_id.ts";
import { addBackupOperations } from "./routes/backups.ts";
import { addBackupJobOperations } from "./routes/jobs.ts";
import { addRestoreOperations } from "./routes/restores.ts";
import { addBackupTargetOperations } from "./routes/targets.ts";
import { addTrackingOperation, bitmapRelease } from "./routes/tracking.ts";
import { addVaultProtocolOperations } from "./routes/vault_protocol.ts";
import { addVaultOperations } from "./routes/vaults.ts";
import { BackupsBesideDisks } from "./server/beside_disks.ts";
import { NeededPools } from "./server/needed_pools.ts";
import { addBackupMetrics } from "./server/metrics.ts";
import { BACKUP_JOBS, BACKUP_TARGETS, VAULTS } from "./server/objects.ts";
import type { Track } from "./server/plans.ts";
import { BackupService } from "./server/service.ts";
import { VaultService } from "./server/vault/service.ts";
import type { VaultHost } from "./server/vault/site.ts";
import type { BackupServices } from "./server/targets.ts";
import { jobAssociations } from "../../scheduler/jobs/associations.ts";
import { scheduledOperations } from "../../scheduler/jobs/scheduled_operations.ts";
import { JobRuns } from "./server/job_runs.ts";
import { addProtectionOperation } from "./routes/protection.ts";

export const backupsFeature: ServerFeature<BackupService & { readonly vaults: VaultService }> = {
  objectKinds: [
    { id: "BackupJobObject", kind: BACKUP_JOBS },
    { id: "BackupTargetObject", kind: BACKUP_TARGETS },
    { id: "VaultObject", kind: VAULTS },
  ],

  open(host) {
    const { hypervisor, monitor, inventory, storage, vms, hooks } = host.core;
    const { clock, log, health, metrics, fault } = host.context;
    const service = new BackupService({
      ...vms.primitives,
      index: vms.index,
      hooks,
      backupServices: clusterServices(host),
      sockets: `${host.context.directories.run}/${host.core.hostUuid}.pull`,
      hypervisor,
      monitor,
      inventory,
      platform: host.core.platform,
      storage,
      clock,
      log,
      health,
      fault,
    });
    const vaults = new VaultService(service, vaultHost(host));
    host.apiPorts.isVault = async () => (await vaults.objects.all()).values().some(({ source }) => source);
    hooks.foreignVmName = (vm) => vaults.nameOf(vm);
    storage.tpm.mayEncryptBackups = () => readsSealedBackups(host);
    service.registerRecovery(hooks);
    addBackupMetrics(metrics, monitor, service);
    registerJobs(host, service, vaults);
    return Object.assign(service, { vaults });
  },

  associations: ({ kinds, hostUuid }) => [jobAssociations("backup-job", kinds.of(BACKUP_JOBS), hostUuid)],

  addRoutes(api, service) {
    const { endpoints, tracking, inventory, vms, scheduling, definitionOf, signer, catchUp, clock } = api;
    const { objects, offsite, vaults } = service;
    const owners = api.data?.owners;
    const isPrototype = (host: string): boolean => api.peerOf(host)?.prototype ?? false;
    const runs = new JobRuns({ ...api, service, isPrototype });
    addTrackingOperation(api, service);
    addBackupOperations(endpoints, {
      releasingBitmaps: bitmapRelease(api, service),
      service,
      tracking,
      inventory,
      owners,
    });
    addProtectionOperation(api, service);
    addRestoreOperations(endpoints, {
      service,
      vms,
      tracking,
      inventory,
      definitionOf,
      scheduling,
      owners,
    });
    addBackupJobOperations(endpoints, {
      ...objects,
      inventory,
      isPrototype,
      pools: service.pools,
      clock,
      runs,
      skippedDisks: () => service.skippedDisks(),
    });
    addBackupTargetOperations(endpoints, {
      ...objects,
      offsite,
      tracking,
      signer,
      catchUp,
    });
    addVaultOperations(api, vaults);
    addVaultProtocolOperations(api, () => vaults.load());
  },
};

/** A host of 0.7.0 would restore such a backup without its TPM state. */
function readsSealedBackups({ core: { hostUuid, cluster } }: FeatureHost): boolean {
  return Iterator.from(cluster?.hosts() ?? []).every(({ peer }) =>
    peer.uuid === hostUuid || peer.prototype || peer.capabilities.has("sealed_backups")
  );
}

function clusterServices({ core, context: { directories } }: FeatureHost): BackupServices {
  const { hostUuid, kinds, tree, files, storage, inventory } = core;
  return {
    backupJobs: kinds.of(BACKUP_JOBS),
    backupTargets: kinds.of(BACKUP_TARGETS),
    slots: new WorkSlots(tree, hostUuid),
    async identity() {
      const { id } = storage;
      const idFile = await files.lstat(tree.at(ID_FILE));
      if (!id || !idFile) throw new VirtxError("storage_unavailable", msg`/vms is not identified yet`);
      return { id, since: idFile.modifiedAt, host: inventory.host(hostUuid)?.def.name ?? "" };
    },
    secrets: core.secrets,
    restic: {
      libc: core.libc,
      cache: directories.stateFile(hostUuid, "restic"),
      scratch: `${directories.run}/${hostUuid}.restic`,
    },
  };
}

function vaultHost({ core, context: { credentials, config } }: FeatureHost): VaultHost {
  const { hostUuid, cluster, tree, kinds } = core;
  return {
    hostUuid,
    cluster,
    credentials,
    apiPort: config.listen.find((address) => !isLoopback(address))?.port,
    tree,
    vaults: kinds.of(VAULTS),
  };
}

function registerJobs(
  { core, context: { log, health }, apiPorts, every, on }: FeatureHost,
  service: BackupService,
  vaults: VaultService,
): void {
  const { storage } = core;
  const track: Track = scheduledOperations(core);
  const logFailure = (error: unknown): void => logPeriodicFailure(log, "cannot run a backup job", error);
  const isUnsure = (): boolean => core.unsure() !== undefined;

  // Not awaited, so that a long backup or upload does not delay other jobs.
  const backUp = (): void => inBackground(service.backUp(track).catch(logFailure));
  every(15_000, "make the scheduled backups", backUp, { keepsPace: true });
  on("started", () => service.wake = backUp);
  // Only this host can tell whether an overlay in one of its local pools is gone.
  every(3_600_000, "unpin the backups of abandoned restores", () => storage.streamPins.needing(() => true));
  every(3_600_000, "remove the bitmaps that nothing needs", async () => {
    if (await storage.refusal({ atGlance: true }) === undefined) await service.sweepBitmaps();
  });
  every(15_000, "look for missed backups", () => service.reportBackupGaps(isUnsure()));
  every(60_000, "maintain the backup targets", () => {
    inBackground(service.maintainTargets(track).catch(logFailure));
  });
  every(15_000, "pull backups", async () => {
    if (vaults.hasSources && await storage.refusal({ atGlance: true }) === undefined) {
      await vaults.pull(track);
    }
  });
  every(60_000, "read the receipts of vaults", async () => {
    if (await storage.refusal({ atGlance: true }) === undefined) await vaults.reportReceipts();
  });
  every(60_000, "verify backups", () => {
    inBackground(service.verifyBackups(track, (field) => vaults.rules(field)).catch(logFailure));
  });
  every(60_000, "check older backups", () => service.reviewOlderBackups());
  every(15_000, "look for partial backups", async () => {
    if (await storage.refusal({ atGlance: true }) === undefined) await service.reportPartialBackups();
  });
  const besideDisks = new BackupsBesideDisks(core.inventory, storage.pools, health);
  every(15_000, "look for backups beside the disks", async () => {
    if (await storage.refusal({ atGlance: true }) !== undefined) return;
    await besideDisks.report(service.objects.backupJobs.cached.values());
  });
  const neededPools = new NeededPools({
    hostUuid: core.hostUuid,
    inventory: core.inventory,
    domains: () => core.monitor.domains(),
    jobs: () => service.objects.backupJobs.cached.values(),
    vaults: () => vaults.objects.cached.values(),
    views: () => core.poolWatch.list(),
    health,
  });
  apiPorts.poolRemovalWarning = (pool) => neededPools.warningFor(pool);
  every(15_000, "look for missing backup pools", async () => {
    // Without /vms all pools are gone, and its own problem says so.
    if (await storage.refusal({ atGlance: true }) === undefined) neededPools.report();
  });
  every(15_000, "look for damaged backups", async () => {
    if (await storage.refusal({ atGlance: true }) !== undefined) return;
    await service.reportDamagedBackups(health);
    await service.reportUnrestorableBackups(health);
  });
}
