// SPDX-License-Identifier: GPL-2.0-or-later
import { learnMachine } from "../host/machine.ts";
import type { Defaults } from "../model/api.gen.ts";
import { VirtxError } from "../model/error.ts";
import { IMAGES_ROOT, isBelow } from "../model/paths.ts";
import { MOUNTS_FILE, mountsParser } from "../posix/mounts.ts";
import { RemoteFiles } from "../posix/remote_files.ts";
import { LookingFiles, ThriftyWorker } from "../posix/thrifty_worker.ts";
import { Tree } from "../posix/tree.ts";
import type { ClusterObjects, ObjectStore } from "../registry/cluster_objects.ts";
import { DEFAULTS } from "../registry/defaults.ts";
import { HOST_SETTINGS, type HostSettingsRecords } from "../registry/host_settings.ts";
import { machineRecords } from "../registry/machine_record.ts";
import { ObjectCache } from "../registry/object_cache.ts";
import { ObjectKinds } from "../registry/object_kinds.ts";
import { ROLLING_REBOOT, type RollingRebootRecords } from "../registry/rolling_reboot.ts";
import { StackLocks } from "../registry/stack_locks.ts";
import { STACKS } from "../registry/stacks.ts";
import { VOLUME_POOLS, volumePoolRecords } from "../registry/volume_pool_record.ts";
import { inBackground } from "../std/background.ts";
import { isStorageRoot, readBootMounts } from "../storage/boot_mounts.ts";
import { StorageMount } from "../storage/mount.ts";
import { encryptionOf } from "../storage/pool_encryption.ts";
import { configuredGfs2StallS } from "../storage/gfs2/stall.ts";
import { PoolWatch } from "../storage/pool_watch.ts";
import { Storage } from "../storage/host/storage.ts";
import { StorageMemory } from "../storage/storage_memory.ts";
import { HostIdentity } from "../vm/ownership/host_identity.ts";
import type { OtherHosts } from "./cluster.ts";
import { openLeases } from "./leases.ts";
import type { LocalHost } from "./local_host.ts";
import { openRecordSeals, type RecordSeals } from "./record_seals.ts";
import { Recovery } from "./recovery.ts";
import type { StartContext } from "./start_context.ts";
import { step } from "./start_failure.ts";
import { hasOtherHosts } from "../model/remedies/problem_remedies.ts";

/** A full path, because the executable is allowed to run nothing else. */
const QEMU_IMG = "/usr/bin/qemu-img";
const HOUR_MS = 3_600_000;

/** The storage that all hosts share. */
export interface SharedStorage {
  readonly files: RemoteFiles;
  readonly tree: Tree;
  readonly mount: StorageMount;
  readonly identity: HostIdentity;
  /** Refuses changes until {@link Recovery.begin} has succeeded. */
  readonly recovery: Recovery;
  readonly storage: Storage;
  readonly poolWatch: PoolWatch;
  readonly seals: RecordSeals | undefined;
  readonly store: ObjectStore;
  readonly stackLocks: StackLocks;
  readonly kinds: ObjectKinds;
  /** The core's own cluster objects. */
  readonly objects: {
    readonly volumePools: ClusterObjects<typeof VOLUME_POOLS.absent>;
    readonly hostSettings: HostSettingsRecords;
    readonly stacks: ClusterObjects<typeof STACKS.absent>;
    readonly defaults: ClusterObjects<Defaults>;
    readonly rollingReboot: RollingRebootRecords;
  };
}

/**
 * Opens the shared storage. If it is missing or hangs, the daemon starts without it.
 * @throws StartFailure
 */
export async function openStorage(
  held: AsyncDisposableStack,
  context: StartContext,
  host: LocalHost & OtherHosts,
): Promise<SharedStorage> {
  const { hostUuid, libc, inventory, cluster } = host;
  const { config, directories, clock, log, health, fault, standInReason } = context;
  const root = directories.shared;
  const mountsIn = mountsParser();
  const mounts = () =>
    mountsIn(libc.readKernelFile(MOUNTS_FILE)).filter(({ path }) => isBelow(path, `${root}/ds`));
  const worker = () => new ThriftyWorker(startFilesWorker, new LookingFiles(libc));
  const files = held.use(new RemoteFiles({ root, worker, mounts, health, log }));
  const tree = new Tree(root, files);
  const machine = learnMachine(libc);
  const memory = new StorageMemory(directories.stateFile(hostUuid, "storage.json"), machine);
  const remembered = await step(`can root read and write ${directories.state}?`, () => memory.read());
  // Until the storage can be read, this machine counts as the host if it was the host before and no other
  // machine is.
  const isHost = remembered !== undefined && !remembered.copied && await cluster.twin() === undefined;
  if (!isHost) await cluster.stand("nobody");
  const name = inventory.host(hostUuid)?.def.name ?? hostUuid;
  const identity = new HostIdentity({
    records: machineRecords({ tree, log }),
    cluster,
    host: hostUuid,
    name,
    machine,
  });
  const mount = held.use(
    new StorageMount({
      root,
      host: name,
      files,
      restrictWrites: (to) => files.restrictWrites(to),
      setAbsence: (reason) => files.setAbsence(reason),
      mountPoints: async () =>
        directories.testRoot ? [] : (await readBootMounts()).filter(isStorageRoot).map(({ path }) => path),
      standingRefusal: standInReason === undefined ? undefined : new VirtxError("starting", standInReason),
      memory,
      objection: () => identity.objection(),
      told: () => cluster.toldStorages(),
      tell: (id) => inBackground(cluster.tellStorage(id)),
      clock,
      timeScale: context.timeScale,
      health,
      log,
    }),
  );
  // Writes are unrestricted until the first check, and would land below a missing mount.
  await mount.check();
  const recovery = held.use(new Recovery(mount, health, log));
  const leases = held.use(openLeases(context, host, tree, mount));
  if (!standInReason) await step(`can root read and write ${directories.state}?`, () => leases.start());
  const seals = await openRecordSeals(held, context, host);
  const cache = held.use(await ObjectCache.open(directories.stateFile(hostUuid, "objects.json"), log));
  const store = { tree, seal: seals?.objects, cache, health };
  const kinds = new ObjectKinds(store);
  const objects = {
    volumePools: kinds.of(VOLUME_POOLS),
    hostSettings: kinds.of(HOST_SETTINGS),
    stacks: kinds.of(STACKS),
    defaults: kinds.of(DEFAULTS),
    rollingReboot: kinds.of(ROLLING_REBOOT),
  };
  const storage = new Storage({
    libc,
    tree,
    hostUuid,
    mount: recovery,
    leases,
    volumePools: volumePoolRecords(objects.volumePools),
    blockDevices: config.blockDevices,
    deviceWorker: () => new Worker(Deno.mainModule, { type: "module", name: "device" }),
    qemuImg: QEMU_IMG,
    scratch: `${directories.run}/${hostUuid}.pools`,
    drafts: `${directories.run}/${hostUuid}.drafts`,
    concurrency: config.provisionConcurrency,
    subclusters: config.subclusters,
    timeoutMs: config.provisionTimeout,
    trashMs: config.trashHours * HOUR_MS,
    log,
    health,
    fault,
  });
  held.use(storage.network.drivers);
  const { pools } = storage;
  const poolWatch = held.use(
    new PoolWatch({
      libc,
      tree,
      pools,
      writeProbes: storage.writeProbes,
      encryptionOf: (mounted) => encryptionOf(libc, mounted),
      fault: () => mount.fault,
      leaseTimeoutS: () => leases.member?.timing.ioTimeoutS,
      gfs2StallS: configuredGfs2StallS,
      trashedMiB: (pool) => storage.trash.mibIn(pool),
      hostAmongOthers: () => hasOtherHosts(inventory) ? { name, uuid: hostUuid } : undefined,
      clock,
      health,
      log,
    }),
  );
  host.monitor.locatePools((file) => isBelow(file, IMAGES_ROOT) ? poolWatch.placeOf(file) : undefined);
  const stackLocks = new StackLocks(tree);
  return {
    files,
    tree,
    mount,
    identity,
    recovery,
    storage,
    poolWatch,
    seals,
    store,
    stackLocks,
    kinds,
    objects,
  };
}

/** Starts this program again as a Worker, in which main.ts serves files. */
function startFilesWorker(): Worker {
  return new Worker(Deno.mainModule, { type: "module", name: "storage" });
}
