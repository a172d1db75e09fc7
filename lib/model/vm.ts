// SPDX-License-Identifier: GPL-2.0-or-later
import type { Effect } from "./effect.ts";
import type { Guard } from "./lease.ts";
import {
  type DiskBus,
  DiskDevice,
  DiskManagement,
  DiskProvisioning,
  type Firmware,
  type MigrationState,
  MigrationType,
  type NetModel,
  type NetType,
  type Runstate,
} from "./enums.ts";
import type { FieldIssue } from "./error.ts";
import type { WatchdogAction } from "./guest_watchdog.ts";
import type { Hardware } from "./vm_fields.ts";
import type { AioMode, DiskCache } from "./hardware.ts";
import type { IoErrorPolicy } from "./io_error_policy.ts";
import type { ApplyMode, EditStep, PendingChange } from "./live_edit.ts";
import type { Operation } from "./operation.ts";
import type { WipeMode } from "./wipe.ts";
import type { GuestEnd } from "./guest_end.ts";
import type { DiskStream } from "./disk_stream.ts";
import type { ImportAllowance } from "./import_allowances.ts";
import type { MessageFields } from "./message.ts";

/**
 * The shapes of a VM, named as in JSON (protocol.md §1). Sizes are in MiB, timestamps in UTC milliseconds. An
 * empty string or 0 means "unset".
 */

/** CPU model and topology, of a host or a VM. */
export interface Cpudef {
  /** A libvirt CPU model, or one of the modes host-model, host-passthrough, maximum. */
  readonly model: string;
  readonly nodes: number;
  readonly sockets: number;
  readonly cores: number;
  readonly threads: number;
  /**
   * How many of a VM's CPUs are plugged in. If it is set, the others can be plugged while the guest runs. A
   * setting, see settings.ts.
   */
  readonly online?: number | undefined;
}

export interface Disk {
  /**
   * Opaque, and unique within its VM. It lasts as long as the VM has the disk, wherever that is moved.
   * A request cannot choose it, except for a disk that returns from a `backup`.
   */
  readonly id?: string | undefined;
  /** The user's name for it, which files and flags call `name`. A setting. */
  readonly label?: string | undefined;
  /** Whether it outlives its VM; see definition/kept_disks.ts. A setting. */
  readonly keep?: boolean | undefined;
  /** Whether backups leave it out. A setting. */
  readonly skip_backup?: boolean | undefined;
  /** The image from which it was made, if that is known. Like the ID, only a host writes it. */
  readonly origin?: string | undefined;
  /** Below /vms/ds, where the extension decides the format, a block device below /dev, or `iscsi://…`. */
  readonly path: string;
  readonly device: DiskDevice;
  readonly bus: DiskBus;
  readonly man: DiskManagement;
  readonly prov: DiskProvisioning;
  /** Virtual size in MiB, or 0 to take it from the existing image. */
  readonly size: number;
  /** The most requests, and the most MiB, that the guest may read and write in a second. Settings. */
  readonly iops?: number | undefined;
  readonly bandwidth?: number | undefined;
  /** Whether blocks that the guest discards are freed on the storage. A setting. */
  readonly discard?: boolean | undefined;
  /** How the host caches it, and whether zeros that the guest writes take no space. Settings. */
  readonly cache?: DiskCache | undefined;
  readonly detect_zeroes?: boolean | undefined;
  /** A setting. */
  readonly aio?: AioMode | undefined;
  /** False if a disk on virtio-blk has no I/O thread of its own. A setting. */
  readonly iothread?: boolean | undefined;
  /** Whether the guest only reads it. Several VMs can share such a disk. A setting. */
  readonly readonly?: boolean | undefined;
  /** The serial number that the guest sees. A setting. */
  readonly serial?: string | undefined;
  /**
   * Only in requests, for a file that is created: its content is a copy of the image with this name, or of
   * the disk at this path. That is a disk of the same VM, or of the VM that is cloned.
   */
  readonly image?: string | undefined;
  readonly source?: string | undefined;
  /** With `image`: the file only gets what the guest writes, and the rest is read from the image. */
  readonly linked?: boolean | undefined;
  /**
   * Its content is a disk in a backup: `<uuid of its VM>/<name>/<position>`. Then `source` only names the
   * disk whose place it takes.
   */
  readonly backup?: string | undefined;
}

/** A path that the disk with this ID had before a move or a restore. */
export interface FormerPath {
  readonly id: string;
  readonly path: string;
}

export interface Net {
  /** As for a disk. */
  readonly id?: string | undefined;
  readonly label?: string | undefined;
  /** The name of the libvirt network or of the host's bridge. */
  readonly name: string;
  readonly nettype: NetType;
  readonly model: NetModel;
  /** Lower case, separated by colons. If empty, libvirt chooses one. */
  readonly mac: string;
  /** `down` is like a cable that is pulled. A setting. */
  readonly link?: LinkState | undefined;
  /** Its VLAN, if that is not the `vlanid` of the VM. 0 means none. This and all below are settings. */
  readonly vlan?: number | undefined;
  /** Further VLANs, whose frames the guest gets and sends with their tags. */
  readonly trunk?: readonly number[] | undefined;
  /** The largest packet in bytes, which the guest is told. */
  readonly mtu?: number | undefined;
  /** The most MiB in a second, in each direction. */
  readonly bandwidth?: number | undefined;
  /** How many CPUs of the guest can work on its packets. */
  readonly queues?: number | undefined;
  /** On a managed network: a fixed IPv4 address, and the names of its firewall groups. */
  readonly ip?: string | undefined;
  readonly firewall?: readonly string[] | undefined;
  /** On a managed network: more IPv4 addresses. */
  readonly extra_ips?: readonly string[] | undefined;
}

/** Whether a guest tries to boot from its first interface, before or after its disks. */
export const NETWORK_BOOTS = ["first", "last", "none"] as const;
export type NetworkBoot = (typeof NETWORK_BOOTS)[number];

/** What cloud-init in a guest is told at each start. Every viewer can read it, so it has no password. */
export interface CloudInit {
  /** The account that gets the keys, instead of the default one of the image. */
  readonly user?: string | undefined;
  readonly ssh_keys?: readonly string[] | undefined;
  readonly packages?: readonly string[] | undefined;
  /** Of the first interface, with its prefix: 192.0.2.10/24. Without it, the guest uses DHCP. */
  readonly address?: string | undefined;
  readonly gateway?: string | undefined;
  /** More addresses of that interface, and the gateway of the other IP version. Settings. */
  readonly extra_addresses?: readonly string[] | undefined;
  readonly extra_gateway?: string | undefined;
  readonly dns?: readonly string[] | undefined;
}

export const LINK_STATES = ["up", "down"] as const;
export type LinkState = (typeof LINK_STATES)[number];

/** Windows gets a clock in local time, the interfaces of Hyper-V, and a tablet that needs no driver. */
export const GUEST_SYSTEMS = ["linux", "windows", "windows11", "other"] as const;
export type GuestSystem = (typeof GUEST_SYSTEMS)[number];

/** A name and a value that a user has given to a VM. */
export interface CustomField {
  readonly name: string;
  readonly value: string;
}

/** The definition of a VM: everything that its owner decides. */
export interface Vmdef extends Hardware {
  readonly name: string;
  readonly cpudef: Cpudef;
  /**
   * `total` is in MiB. `hp` means that hugepages back the memory. `max`, a setting, is how far `total` can
   * grow while the guest runs.
   */
  readonly memory: { readonly total: number; readonly hp: boolean; readonly max?: number | undefined };
  /** `placement` means that numad places the guest. */
  readonly numa: { readonly placement: boolean };
  readonly osdisk: Disk;
  readonly disks: readonly Disk[];
  readonly nets: readonly Net[];
  /** 0 if there is none. */
  readonly vlanid: number;
  readonly firmware: Firmware;
  /** Empty for none, "auto" if libvirt generates it, otherwise a UUID. */
  readonly genid: string;
  /**
   * Missing unless somebody has chosen one. An update without it keeps the one that the VM has.
   */
  readonly on_io_error?: IoErrorPolicy | undefined;
  /** The action of the guest's own watchdog. Missing if it has none. Otherwise as `on_io_error`. */
  readonly watchdog?: WatchdogAction | undefined;
  /** What runs in the guest, and a note for people. These and the next four are settings. */
  readonly os?: GuestSystem | undefined;
  readonly description?: string | undefined;
  /** Whether it has an emulated TPM 2.0. */
  readonly tpm?: boolean | undefined;
  /** Whether its UEFI firmware only starts signed systems. That is decided when the VM is created. */
  readonly secure_boot?: boolean | undefined;
  readonly network_boot?: NetworkBoot | undefined;
  readonly cloud_init?: CloudInit | undefined;
  /** Only in requests: it describes a VM that has existed; see definition/shape_limits.ts. */
  readonly relaxed_limits?: boolean | undefined;
  readonly custom: readonly CustomField[];
}

/** Where a VM runs, and its state. */
export interface Vmruninfo {
  readonly runstate: Runstate;
  /** UUID of the host. */
  readonly host: string;
  /** The reason for the state, if no user caused it. */
  readonly reason?: RunstateReason | undefined;
  /** For `io_error`: what has failed, in words, and when virtxd learned of it, UTC milliseconds. */
  readonly why?: string | undefined;
  readonly since?: number | undefined;
  /** For `io_error`: what virtxd does when the storage is in order again. */
  readonly next?: "resume" | "leave" | "kill" | undefined;
}

/**
 * - `io_error`: QEMU paused the guest because a disk is full or could not be read or written.
 * - `host_away`: the VM's host is not active, and its data comes from the registry.
 * - `not_defined`: libvirt on the host has lost the VM, and only the registry has it.
 */
export const RUNSTATE_REASONS = ["io_error", "host_away", "not_defined"] as const;
export type RunstateReason = (typeof RUNSTATE_REASONS)[number];

export interface Vmstats {
  /** Percent of one CPU: 100 means that one CPU is fully used. */
  readonly cpu_utilization: number;
  readonly mhz_used: number;
  /** MiB, like all fields below except the rates. */
  readonly memory_capacity: number;
  readonly memory_used: number;
  readonly disk_capacity: number;
  readonly disk_allocation: number;
  readonly disk_physical: number;
  /** KiB/s, like net_tx_bw. */
  readonly net_rx_bw: number;
  readonly net_tx_bw: number;
  readonly oplog: { readonly items: readonly Operation[] };
}

/** A VM as GET /vms/{uuid} returns it. */
export interface Vm {
  readonly uuid: string;
  readonly def: Vmdef;
  /** libvirt's name for the VM, if it is neither the VM's UUID nor its name. */
  readonly libvirtname?: string | undefined;
  /** Of its present disks, oldest first. Missing if there are none. */
  readonly former_paths?: readonly FormerPath[] | undefined;
  /** Set if it is off with a managed save image, from which its next start resumes. */
  readonly managedsave?: boolean | undefined;
  /** Set if its guest runs, or will start, without KVM. */
  readonly emulated?: boolean | undefined;
  /** The machine type that it starts with, whether or not `def` names one. */
  readonly machine?: string | undefined;
  /** Why the definition cannot be read. If set, `def` only contains what is known nevertheless. */
  readonly flaw?: string | undefined;
  /** Undefined if it is not known. */
  readonly guard?: Guard | undefined;
  /** What its next start changes. Undefined if it has no guest, or if libvirt does not tell now. */
  readonly pending?: readonly PendingChange[] | undefined;
  readonly lastend?: GuestEnd | undefined;
  /** Undefined if nothing waits. */
  readonly waiting?: readonly WaitingWorkItem[] | undefined;
  readonly runinfo: Vmruninfo;
  readonly stats: Vmstats;
  readonly ts: number;
}

/** Work that waits for other work on its VM. */
export interface WaitingWorkItem {
  readonly what: string;
  readonly scheduled: boolean;
  readonly since: number;
  readonly waitsfor: string;
}

/** `a backup (scheduled) is waiting for a merge of snapshots` */
export function waitingText({ what, scheduled, waitsfor }: WaitingWorkItem): string {
  return `${what}${scheduled ? " (scheduled)" : ""} is waiting for ${waitsfor}`;
}

/**
 * The data that the inventory has for every VM of the cluster, and that hosts gossip (protocol.md §2,
 * VmInfo).
 */
export interface VmInfo {
  readonly uuid: string;
  readonly name: string;
  readonly host: string;
  readonly runstate: Runstate;
  readonly vlanid: number;
  readonly custom: readonly CustomField[];
  readonly vcpus: number;
  /** MiB. Undefined if unknown: the prototype neither reports it nor passes it on. */
  readonly memory?: number | undefined;
  /** Set if it is off with a managed save image, from which its next start resumes. */
  readonly managedsave?: boolean | undefined;
  readonly ts: number;
}

export interface VmCreateOptions {
  readonly vmdef: Vmdef;
  /** UUID of the host. If empty, the host that receives the request, or that of the VM that is cloned. */
  readonly host: string;
  /** UUID of a VM that is off. The new one gets its hardware, and disks may have its disks as `source`. */
  readonly clone_of?: string | undefined;
  /** With `clone_of`: the name of its snapshot that is cloned, instead of its present state. */
  readonly snapshot?: string | undefined;
  /** The path of an OVA. Disks may have its files as `source`. Only the request for an import has it. */
  readonly ova?: string | undefined;
  /** The UUID that an imported or restored VM keeps. */
  readonly uuid?: string | undefined;
  /** Paths of new disks that get another number if they are taken. */
  readonly renumber?: readonly string[] | undefined;
  /** With `ova`: the content of the CD with its OVF environment. */
  readonly environment?: {
    readonly id: string;
    readonly properties: readonly { readonly key: string; readonly value: string }[];
  } | undefined;
  /** With `ova`: leaves out its UEFI variables. */
  readonly reset_nvram?: boolean | undefined;
  /** With `ova`: where the storages of Proxmox with its UEFI variables and TPM state are mounted. */
  readonly datastores?: Readonly<Record<string, string>> | undefined;
  /** With `ova`: uses the domain XML and TPM state in an export of virtxd, or an upload's TPM state. */
  readonly restore_domain?: boolean | undefined;
  /** With `ova`: its disks are copied in the background, at up to `bandwidth` MiB/s. */
  readonly live?: boolean | undefined;
  readonly bandwidth?: number | undefined;
  /** With `ova`: adds a udev rule with the former names of its NICs to a Linux guest. */
  readonly keep_nic_names?: boolean | undefined;
  /** With `ova`: imports it although it seems to be running. */
  readonly ignore_locks?: boolean | undefined;
  /** With `ova`: the obstacles of its source that are overridden. */
  readonly allow?: readonly ImportAllowance[] | undefined;
  /** With `ova`: whether the same request starts it. Not in requests. */
  readonly willStart?: boolean | undefined;
  /** It begins isolated from all networks. Only the request for a restore has it. */
  readonly isolated?: boolean | undefined;
}

export interface VmUpdateOptions {
  readonly vmdef: Vmdef;
  /** Also delete the storage of managed disks that the new definition no longer contains. */
  readonly deletestorage: boolean;
  /** Delete the snapshots that cannot move with a disk. */
  readonly dropsnapshots?: boolean | undefined;
  /** Change a CD although the guest has locked its drive. */
  readonly forceeject?: boolean | undefined;
  /** Allow the update to turn Secure Boot off. */
  readonly dropsecureboot?: boolean | undefined;
  /** Without it, the VM must be off. */
  readonly apply?: ApplyMode | undefined;
}

/** What a request to create or update a VM may permit, in addition to its body. */
export interface DefinitionPermissions {
  /** The VM may have the same name as another one. */
  readonly duplicateName?: boolean;
  /** Only for the check of a new VM: the UUID of one that will be deleted first, with its storage. */
  readonly replaces?: string | undefined;
  /** Only for a dry run: whether a start follows, which is then checked too. */
  readonly starts?: boolean | undefined;
  /** The ID of the remote that hands the VM over. Its VMs' reservations are no obstacle then. */
  readonly arrivesFrom?: string | undefined;
  /** The new disks that are copied in the background. Never from a request. */
  readonly streams?: readonly DiskStream[] | undefined;
}

export interface VmDeleteOptions {
  readonly deletestorage: boolean;
  /** Delete the storage at once instead of moving it to the trash. */
  readonly now?: boolean | undefined;
  /** How its managed block devices are wiped, if at all, and at most how many MiB per second. */
  readonly wipe?: WipeMode | undefined;
  readonly wiperate?: number | undefined;
  /** Whether apply deletes it, because its files no longer declare it. */
  readonly pruned?: boolean | undefined;
  /** Another cluster has the VM with all of its data, and its deletion protection. No request can set it. */
  readonly hasMoved?: boolean | undefined;
  /** The paths of unmanaged disks that go with its storage. No request can set this or the next. */
  readonly alsoDisks?: readonly string[] | undefined;
  /** Keep it in the trash until somebody empties that. */
  readonly untilEmptied?: boolean | undefined;
}

/** The NoCloud documents that a boot request may carry. */
export const CLOUD_INIT_NAMES = ["ci-userdata", "ci-metadata", "ci-networkconfig"] as const;
export type CloudInitName = (typeof CLOUD_INIT_NAMES)[number];

export interface VmBootOptions {
  readonly cloud_init: readonly { readonly name: CloudInitName; readonly value: string }[];
  /** What the guest boots from this time. It is powered off when it reboots. */
  readonly once?: BootDevice | undefined;
  /** The snapshot from whose memory the guest goes on. The VM must just have been reverted to it. */
  readonly snapshot?: string | undefined;
  /** Whether it starts although the host lacks the memory. */
  readonly ignore_memory?: boolean | undefined;
  /** Whether the guest must not resume with more CPUs or memory than the definition, which quotas count. */
  readonly hasQuota?: boolean | undefined;
  /** Whether it must not resume with a NIC that the definition lacks, and no grant was checked for. */
  readonly hasGrant?: boolean | undefined;
}

export const BOOT_DEVICES = ["cdrom", "network"] as const;
export type BootDevice = (typeof BOOT_DEVICES)[number];

export interface VmShutdownOptions {
  /** 0 asks the agent, or else presses the ACPI power button, 1 sends SIGTERM to QEMU, 2 sends SIGKILL. */
  readonly force: 0 | 1 | 2;
}

/** How a workflow stops a guest. */
export interface StopOptions extends VmShutdownOptions {
  /** After how many seconds a guest that was asked is stopped by force. */
  readonly force_after?: number | undefined;
  /** Without that, after how many seconds the workflow fails. */
  readonly deadline?: number | undefined;
}

/** The default deadline of a shutdown. Windows may install updates first. */
export const SHUTDOWN_DEADLINE_S = 3_600;

/**
 * What may be done if the guest writes to its memory faster than it can be sent: allow a longer downtime at
 * the end, slow the guest down, start it on the target before all its memory has arrived, or give up the
 * migration.
 */
export const CONVERGENCE_MEASURES = ["downtime", "throttle", "postcopy", "giveup"] as const;
export type ConvergenceMeasure = (typeof CONVERGENCE_MEASURES)[number];

export interface VmMigrateOptions {
  /** UUID of the target. If empty, the best candidate. */
  readonly host: string;
  readonly migration_type: MigrationType;
  /**
   * How many seconds sending the guest's memory may take, or 0 for no limit. Like all fields below, for live
   * migrations only.
   */
  readonly deadline: number;
  readonly convergence: readonly ConvergenceMeasure[];
  /** The highest bandwidth in MiB/s, or 0 for no limit. */
  readonly bandwidth: number;
  /** The number of parallel connections for memory, or 0 for a single one that is safe. */
  readonly connections: number;
  /** Whether disks in local pools are copied to the target. */
  readonly copy_disks?: boolean | undefined;
  /** Whether the target may lack the memory. Also for cold migrations. */
  readonly ignore_memory?: boolean | undefined;
  /** Whether a VM that is off needs memory at the target, because it is to start there. Not in requests. */
  readonly willStart?: boolean | undefined;
}

/** A file in a pool of its host alone, which a live migration copies to the same path on the target. */
export interface LocalDisk {
  readonly path: string;
  /** libvirt's name for it: vda. */
  readonly target: string;
  /** The size that the guest sees. */
  readonly bytes: number;
  readonly thick: boolean;
  /** The space that the copy may take. */
  readonly neededMiB: number;
}

/** A migration of a VM that is off, to the best host. */
export const COLD_MIGRATION: VmMigrateOptions = {
  host: "",
  migration_type: MigrationType.cold,
  deadline: 0,
  convergence: [],
  bandwidth: 0,
  connections: 0,
};

/** Why a host cannot take a VM. */
export interface MigrationObstacle {
  /** A constant identifier. The classes are in lib/vm/migration/migration_obstacles.ts. */
  readonly code: string;
  /** A description with names. */
  readonly message: string;
  readonly message_fields?: MessageFields | undefined;
  /** It only makes other hosts preferable: the VM can still go there. */
  readonly soft?: true | undefined;
}

/** Whether a host can take a VM. */
export interface MigrationVerdict {
  /** UUID. */
  readonly host: string;
  readonly name: string;
  /** Whether there are no obstacles except soft ones. */
  readonly fits: boolean;
  /** Whether the VM has leases, and the host has checked that it takes them. If not, that is an obstacle. */
  readonly leases?: true | undefined;
  /** Likewise for the needs of the VM (needs.ts). */
  readonly equipped?: true | undefined;
  /** Its migration address, if it has one and the migration is live. */
  readonly address?: string | undefined;
  /** All obstacles. */
  readonly obstacles: readonly MigrationObstacle[];
  /**
   * The expected load of the host with the VM: the higher one of memory and CPU. 1 means fully used, and it
   * can be more.
   */
  readonly load: number;
  /** How much the VM's soft rules speak against the host: about the number of VMs that they concern. */
  readonly penalty?: number | undefined;
  /** Set if the host has registered with the fenced LUNs of the VM, so that the guest can write there. */
  readonly registered?: true | undefined;
  /** Set if the host's GnuTLS can renew the keys of a migration without crashing QEMU. */
  readonly rekeys?: true | undefined;
  /** The name with which the host logs in to iSCSI targets. Only if the VM has iSCSI disks. */
  readonly initiator?: string | undefined;
}

/** A host's judgement of the definition of a VM. */
export interface DefinitionVerdict {
  /** What the VM would gain or lose. */
  readonly effects?: readonly Effect[] | undefined;
  /** UUID of the host. */
  readonly host: string;
  readonly name: string;
  readonly fits: boolean;
  /** All obstacles. Empty if the VM fits. */
  readonly obstacles: readonly FieldIssue[];
  /** What does not prevent the change but may surprise, such as a VM that could not start there. */
  readonly warnings: readonly FieldIssue[];
  /** What the VM would lose, although the request does not accept that. */
  readonly losses?: readonly string[] | undefined;
  /** For an update of a VM that has a guest: when each change would reach it. */
  readonly steps?: readonly EditStep[] | undefined;
}

/** Options for the import of a VM that other tools have made. */
export interface VmImportOptions extends Pick<DefinitionPermissions, "arrivesFrom"> {
  /** UUID of the host that has the VM or is to get it. If empty, the host that receives the request. */
  readonly host: string;
  /** UUID of a domain of that host. If empty, `xml` has the definition. */
  readonly vm: string;
  /** The definition of a new domain. If empty, libvirt already has it. */
  readonly xml: string;
  /** Give it a new UUID, new MAC addresses and a new generation id. */
  readonly newids: boolean;
  /** Its macvtap NICs are known to be from this cluster. No request can say so. */
  readonly allowsMacvtap?: boolean | undefined;
  readonly duplicateName?: boolean | undefined;
}

/** What the import of a VM would do. */
export interface ImportVerdict extends DefinitionVerdict {
  readonly vm: string;
  readonly vmname: string;
  /** What stays unchanged, in words. */
  readonly keeps: readonly string[];
  /** What is changed, in words. */
  readonly changes: readonly string[];
}

export interface VmRegisterOptions {
  readonly host: string;
}

/**
 * The current migration of a VM, or the last one if there is none. Sizes are in MiB, rates in MiB/s,
 * durations in milliseconds.
 */
export interface MigrationInfo {
  readonly state: MigrationState;
  readonly progress: {
    readonly total: number;
    /** Pages that are sent again count again. */
    readonly transferred: number;
    readonly remaining: number;
    readonly rate: number;
    /** How fast the guest writes to its memory. */
    readonly dirtyrate: number;
    /** How many times the whole memory has been passed over. */
    readonly iteration: number;
    /** How long the guest is expected to be stopped at the end, or was. */
    readonly downtime: number;
    /** How long the guest may be stopped at the end. */
    readonly downtimelimit: number;
    /**
     * The expected time until the end, or 0 if it is unknown or the migration would never end at this rate.
     */
    readonly timeleft: number;
    /** The share of processor time that is withheld from the guest, in percent. */
    readonly throttle: number;
  };
  /** UUIDs. Empty if they are no longer known. */
  readonly source: string;
  readonly target: string;
  /** UTC milliseconds, or 0 if not yet or unknown. */
  readonly ts: number;
  readonly te: number;
  /** Why it failed or was cancelled. Otherwise empty. */
  readonly reason: string;
  readonly reason_fields?: MessageFields | undefined;
}

/** The disks of a VM, the OS disk first. */
export function allDisks(def: Vmdef): readonly Disk[] {
  return [def.osdisk, ...def.disks];
}

/** The disks of a VM under the names that its fields have in a request. */
export function namedDisks(def: Vmdef): readonly (readonly [field: string, disk: Disk])[] {
  return allDisks(def).map((
    disk,
    index,
  ) => [index === 0 ? "vmdef.osdisk" : `vmdef.disks[${index - 1}]`, disk]);
}

/** Whether a disk stays for a successor when its VM is deleted, even with its storage. */
export function outlivesVm({ keep }: Disk): boolean {
  return keep === true;
}

/** Whether virtxd may delete this disk's storage: it is managed and not a CD-ROM. */
export function ownsStorage(disk: Disk): boolean {
  return disk.man === DiskManagement.managed && disk.device === DiskDevice.disk;
}

/** Whether the disk is to be created: it is managed, and has a provisioning and a size. */
export function isProvisioned(disk: Disk): boolean {
  return ownsStorage(disk) && disk.prov !== DiskProvisioning.none && disk.size > 0;
}

/** Whether a guest can write to a disk. Copies and snapshots of its VM leave the other disks as they are. */
export function isWritten({ path, device, readonly }: Disk): boolean {
  return path !== "" && device !== DiskDevice.cdrom && !readonly;
}

/** Whether a request asks for a disk with the content of an image or of another disk. */
export function isCopy({ image, source, linked, backup }: Partial<Disk>): boolean {
  return (image ?? source ?? linked ?? backup) !== undefined;
}

/** The number of virtual CPUs in a topology. */
export function vcpus(cpu: Cpudef): number {
  return cpu.nodes * cpu.sockets * cpu.cores * cpu.threads;
}

/** Whether a custom field is the user's own, and not a setting of virtxd. */
export function isTag({ name }: Pick<CustomField, "name">): boolean {
  return !name.startsWith("virtx.");
}

/** Custom fields as NAME=VALUE, the form in which firewall groups select them. */
export function tagsIn(custom: readonly CustomField[]): readonly string[] {
  return custom.map(({ name, value }) => `${name}=${value}`);
}
