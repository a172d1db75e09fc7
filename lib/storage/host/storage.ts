// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import { type Clock, systemClock } from "../../std/clock.ts";
import { type FaultHook, noFault, withPrefix } from "../../std/fault.ts";
import type { Health } from "../../diagnostics/health.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { Leases } from "../../lease/leases.ts";
import { once } from "../../std/once.ts";
import type { Libc } from "../../posix/libc.ts";
import { Tree } from "../../posix/tree.ts";
import { Appliances } from "../images/appliances.ts";
import { ArrivingDisks } from "../drivers/file/arriving_disks.ts";
import { DiskContents } from "../images/disk_contents.ts";
import { Disks } from "../disks.ts";
import { BlockDevices } from "../drivers/lun/block_devices.ts";
import { BackupAlerts } from "../backups/backup_alerts.ts";
import type { BackupStore } from "../backups/backup_store.ts";
import { FileDriver } from "../drivers/file/file_driver.ts";
import { HostPaths } from "../host_paths.ts";
import { Layers } from "../layers.ts";
import type { CheckDepth } from "../drivers/driver.ts";
import { FirmwareVariables } from "../firmware_variables.ts";
import { ImageCatalogue } from "../images/image_catalogue.ts";
import { ImageDrafts } from "../image_drafts.ts";
import { ImageFiles } from "../image_files.ts";
import { ImageReach } from "../image_reach.ts";
import { IscsiDisks, type IscsiDisksOptions } from "../drivers/iscsi/iscsi_disks.ts";
import { ALWAYS_MOUNTED, type Mounted } from "../mount.ts";
import { NetworkPools } from "../network_pools.ts";
import { QemuImg } from "../qemu_img.ts";
import { PoolRoom } from "../pool_room.ts";
import { Pools } from "../pools.ts";
import { WriteProbes } from "../write_probes.ts";
import { Seeds } from "../seed/seeds.ts";
import { StateCopies } from "../state_copies.ts";
import { TpmStates } from "../tpm_states.ts";
import { Trash } from "../trash.ts";
import { NO_VOLUME_POOLS, type VolumePoolRecords } from "../drivers/lvm/volume_pool_records.ts";
import type { Volumes } from "../drivers/lvm/volumes.ts";
import { WorkDirectories } from "../work_directories.ts";
import { StreamPins } from "../streams/stream_pins.ts";
import type { StreamFiles } from "../streams/stream_files.ts";
import { RoomPromises } from "../room_promises.ts";

export interface StorageOptions {
  readonly libc: Libc;
  /** The shared storage, which contains the paths that begin with /vms. */
  readonly tree: Tree;
  /** This host's UUID. */
  readonly hostUuid: string;
  /** Tells whether the storage is there. By default it always is. */
  readonly mount?: Mounted | undefined;
  /** The block devices that VMs may use here, beside those of the cluster's list: see AllowedDevices. */
  readonly blockDevices: readonly string[];
  /** By default this host takes no leases, and only respects those of others. */
  readonly leases?: Leases | undefined;
  /** By default there are no pools of volumes. */
  readonly volumePools?: VolumePoolRecords | undefined;
  /** Starts a Worker that runs serveDevice. Without it, no LUN can be wiped. */
  readonly deviceWorker?: (() => Worker) | undefined;
  /** Where libvirt keeps TPM state. Default: /var/lib/libvirt/swtpm. */
  readonly tpmRoot?: string | undefined;
  /** A private directory in memory, for the logins that qemu-img reads. Default: /run/virtxd/pools. */
  readonly scratch?: string | undefined;
  /** Another one, for {@link ImageDrafts}. By default all images are created in their place. */
  readonly drafts?: string | undefined;
  /** The qemu-img program. Default: "qemu-img". */
  readonly qemuImg?: string | undefined;
  /** Asks iSCSI targets. See {@link IscsiDisksOptions}. */
  readonly initiator?: IscsiDisksOptions["initiator"];
  /** How many disks are created at the same time. Default: 2. */
  readonly concurrency?: number | undefined;
  /** See QemuImgOptions. */
  readonly subclusters?: boolean | undefined;
  /** How long work on a disk may make no progress. Default: half an hour. */
  readonly timeoutMs?: number | undefined;
  /** How long deleted disks can be restored. With 0 they are deleted at once. Default: one day. */
  readonly trashMs?: number | undefined;
  /** This host's clock. Default: that of the system. */
  readonly clock?: Clock | undefined;
  readonly log: Logger;
  readonly health?: Health | undefined;
  /**
   * Fault points: `storage.` or `arriving.` and those of {@link Creation}, `trash.` and those of {@link
   * Trash}, `seed.` and those of a seed, `image.` and those of {@link ImageCatalogue}, `variables.` and those
   * of {@link FirmwareVariables}.
   */
  readonly fault?: FaultHook | undefined;
}

/** Builds the parts of this host's storage. Other code names the parts that it needs. */
export class Storage {
  readonly disks: Disks;
  readonly paths: HostPaths;
  readonly files: FileDriver;
  readonly devices: BlockDevices;
  readonly seeds: Seeds;
  readonly backupAlerts: BackupAlerts;
  /** About intact backups whose definitions a restore would refuse. */
  readonly restoreAlerts: BackupAlerts;
  readonly contents: DiskContents = new DiskContents(this);
  readonly variables: FirmwareVariables;
  readonly tpm: TpmStates;
  readonly states: StateCopies;
  readonly leases: Leases;
  /** The file systems that are mounted below /vms/ds. */
  readonly pools: Pools;
  readonly writeProbes: WriteProbes;
  /** Checks whether the files of a guest lead to other files of this host. */
  readonly reach: ImageReach;
  /** The free space of the pools. */
  readonly room: PoolRoom;
  /** The LUNs that QEMU reaches by its own initiator. */
  readonly iscsi: IscsiDisks;
  readonly volumePools: VolumePoolRecords;
  /** The volumes of those pools. Their code is loaded by the first call. */
  readonly volumes: () => Promise<Volumes>;
  readonly network: NetworkPools = new NetworkPools();
  /** The images from which VMs are made. */
  readonly images: ImageCatalogue;
  readonly appliances: Appliances;
  readonly layers: Layers;
  /** The local disks of guests that migrate to this host. */
  readonly arriving: ArrivingDisks;
  /** Their code is loaded by the first call. */
  readonly backups: () => Promise<BackupStore>;
  readonly guestFileSessions = once(async () =>
    new (await import("../guest_file_sessions.ts")).GuestFileSessions()
  );
  readonly streamPins: StreamPins;
  readonly streamFiles: () => Promise<StreamFiles>;
  readonly workDirectories: WorkDirectories;
  readonly qemuImg: QemuImg;
  readonly #tree: Tree;
  readonly #mount: Mounted;
  /** The deleted files. */
  readonly trash: Trash;

  constructor(options: StorageOptions) {
    const { tree, concurrency = 2, timeoutMs = 1_800_000, fault = noFault } = options;
    this.#mount = options.mount ?? ALWAYS_MOUNTED;
    this.leases = options.leases ?? new Leases(options);
    this.pools = new Pools(options);
    this.writeProbes = new WriteProbes({ tree, pools: this.pools, hostUuid: options.hostUuid });
    this.#tree = new Tree(`${tree.root}/ds`, tree.files);
    this.devices = new BlockDevices(options.libc, options.blockDevices, options.deviceWorker);
    this.iscsi = new IscsiDisks({ ...options, allowed: this.devices.allowed });
    this.paths = new HostPaths(options.libc, this.#tree, this.devices, this.iscsi);
    const images = new ImageFiles(this.#tree);
    this.reach = new ImageReach(this.#tree, (path) => this.devices.allows(path));
    this.variables = new FirmwareVariables(this.#tree, withPrefix("variables", fault));
    this.tpm = new TpmStates(tree, options.hostUuid, options.tpmRoot);
    this.states = new StateCopies(this.#tree, this.variables, this.tpm);
    this.trash = new Trash({
      tree: this.#tree,
      pools: this.pools,
      hostUuid: options.hostUuid,
      volumes: {
        mark: (path) => this.disks.mark(path),
        trash: async (path) => (await this.disks.native(path)).trash,
      },
      graceMs: options.trashMs ?? 86_400_000,
      clock: options.clock ?? systemClock,
      log: options.log,
      health: options.health,
      fault: withPrefix("trash", fault),
    });
    const promises = new RoomPromises({
      tree: this.#tree,
      hostUuid: options.hostUuid,
      isLocal: (pool) => this.pools.isLocal(`${pool}/`),
      sharingRoom: (pool) => this.pools.sharingRoom(pool),
      streamsIn: (pools) => this.streamPins.pendingIn(pools),
      log: options.log,
    });
    this.room = new PoolRoom({ images, trash: this.trash, promises });
    const qemuImg = this.qemuImg = new QemuImg({
      program: options.qemuImg ?? "qemu-img",
      concurrency,
      subclusters: options.subclusters,
      timeoutMs,
      files: tree.files,
      networked: once(async () =>
        (await import("../../posix/networked_programs.ts")).networkedPrograms(options.libc)
      ),
      log: options.log,
    });
    this.workDirectories = new WorkDirectories(this.#tree, options.hostUuid);
    const tools = { tree: this.#tree, room: this.room, qemuImg, workDirectories: this.workDirectories };
    this.images = new ImageCatalogue({
      ...tools,
      trash: this.trash,
      fault: withPrefix("image", fault),
    });
    this.appliances = new Appliances(tools);
    const { pools } = this;
    const drafts = new ImageDrafts({ directory: options.drafts, pools, log: options.log });
    this.layers = new Layers({ ...tools, pools, drafts });
    this.arriving = new ArrivingDisks({ ...tools, pools, fault: withPrefix("arriving", fault) });
    const { paths, reach, trash } = this;
    const pins = this.streamPins = new StreamPins({
      ...tools,
      hostUuid: options.hostUuid,
      pools,
      paths,
      trash,
    });
    this.streamFiles = once(async () =>
      new (await import("../streams/stream_files.ts")).StreamFiles({ ...tools, reach, pins })
    );
    const alerts = this.backupAlerts = new BackupAlerts(this.#tree);
    this.restoreAlerts = new BackupAlerts(this.#tree, "unrestorable");
    this.backups = once(async () =>
      new (await import("../backups/backup_store.ts")).BackupStore({
        ...tools,
        pools,
        writeProbes: this.writeProbes,
        alerts,
        pins,
        tpm: this.tpm,
        log: options.log,
        fault: withPrefix("fold", fault),
      })
    );
    this.files = new FileDriver({
      ...tools,
      pools,
      images,
      trash: this.trash,
      layers: this.layers,
      drafts,
      arriving: this.arriving,
      streamPins: pins,
      streamFiles: this.streamFiles,
      log: options.log,
      contentFor: (disk) => this.contents.contentFor(disk),
      fault: withPrefix("storage", fault),
    });
    this.volumePools = options.volumePools ?? NO_VOLUME_POOLS;
    const { volumePools: records, leases } = this;
    const ofVolumes = {
      ...options,
      records,
      leases,
      devices: this.devices,
      contents: this.contents,
      qemuImg,
      luns: () => this.paths.luns(),
      fault,
    };
    this.volumes = once(() =>
      import("../drivers/lvm/volumes.ts").then(({ Volumes }) => new Volumes(ofVolumes))
    );
    const drivers = {
      file: () => this.files,
      lun: () => this.devices,
      iscsi: () => this.iscsi,
      lvm: this.volumes,
      rbd: once(async () => {
        const { RbdDriver } = await import("../drivers/rbd/rbd_driver.ts"), { network, contents } = this;
        return network.drivers.use(new RbdDriver({ ...options, network, contents, qemuImg, fault }));
      }),
    };
    this.disks = new Disks({ drivers, room: this.room, log: options.log });
    this.seeds = new Seeds(this.#tree, withPrefix("seed", fault));
  }

  /** The id of the storage, or undefined if it is not known. */
  get id(): string | undefined {
    return this.#mount.id;
  }

  /**
   * Why nothing can be changed on it now: it hangs, is missing, or is a different one. Undefined if it can.
   */
  async refusal(depth?: CheckDepth): Promise<VirtxError | undefined> {
    return this.#tree.files.refusal() ?? await this.#mount.check(depth);
  }
}
