// SPDX-License-Identifier: GPL-2.0-or-later
import {
  type EmptiedTrash,
  type GuestInfo,
  type Modernization,
  type RescanItem,
  type RestoredVm,
  type SecureBootStatus,
  type TrashedVm,
  type TrashUndo,
  type UserDataDigest,
} from "../../model/api.gen.ts";
import type { Mode } from "../../model/dry_run.ts";
import type {
  DefinitionPermissions,
  DefinitionVerdict,
  ImportVerdict,
  MigrationInfo,
  MigrationVerdict,
  Vm,
  VmBootOptions,
  VmCreateOptions,
  VmDeleteOptions,
  VmImportOptions,
  VmMigrateOptions,
  VmShutdownOptions,
  VmUpdateOptions,
} from "../../model/vm.ts";
import type { IoPause } from "../../host/io_errors.ts";
import type { AgentTask, VmAddresses } from "../../model/guest.ts";
import type { GuestSignal } from "../../model/keys.ts";
import type { OvaChoice, OvaExport, OvaProposal } from "../../model/storage/ova.ts";
import type { PoolView } from "../../model/storage/pool.ts";
import type { WipeOptions } from "../../model/wipe.ts";
import type { TrashOwner } from "../../storage/trash_entries.ts";
import type { LunView } from "../../storage/drivers/lun/luns.ts";
import type { IscsiNode } from "../../storage/drivers/iscsi/open_iscsi.ts";
import type { Precondition } from "../local/definition_tag.ts";
import type { CopyStep, DomainStatus, TargetCheck } from "../../wire/migrations.ts";
import type { CheckedChange, WorkflowUseCases } from "./workflow.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import type { UpdateSource } from "./update_source.ts";
import type { FileChunk } from "../../model/storage/local_file.ts";
import {
  allWarnings,
  type Message,
  messageAt,
  type MessageFields,
  type MessageLike,
  withFields,
} from "../../model/message.ts";

/** What is known of hosts that are away and of their VMs, and the removal of such a host. */
export interface HostUseCases {
  /** Why there may be registered VMs that this host does not know yet, or undefined if it knows them all. */
  readonly unsure: string | undefined;
  /** Whether the host of a VM is away, so that the VM is known by the registry alone. */
  hasAway(vm: string): boolean;
  /**
   * A VM whose host is away, as that host registered it.
   * @throws VirtxError not_found, storage, unavailable
   */
  getAway(vm: string): Promise<Vm>;
  /**
   * Removes a host that is away from the inventory, until it is back. May be repeated.
   * @param options force: remove it although VMs are registered there; their files stay
   * @throws VirtxError not_found; conflict: it is active, or has VMs; storage, unavailable
   */
  remove(host: string, options: Mode & { readonly force: boolean }): Promise<void>;
}

/** What remains to be said after a successful change to a VM. */
export interface ChangeOutcome {
  /** What differs from the request, such as storage that could not be removed. */
  readonly warning?: string;
  readonly warning_fields?: MessageFields | undefined;
  /**
   * The entry in the trash that holds the deleted files, and until when (UTC milliseconds). `undoes` is set
   * if the entry can undo the change.
   */
  readonly trash?: { readonly id: string; readonly until: number; readonly undoes?: true };
}

export interface UpdateRequest extends VmUpdateOptions, DefinitionPermissions {
  /** By default, the backup that its disks name, if any. */
  readonly source?: UpdateSource;
  /** Begins or ends its isolation from all networks. By default that stays as it is. */
  readonly isolated?: boolean | undefined;
  /** Missing if the update is a step of other work, which has asked for itself. */
  readonly consent?: Consent | undefined;
}

/**
 * The losses that the caller of an update accepts. `removals` is what the new definition leaves out, but not
 * what follows from that.
 */
export type Consent = "none" | "removals" | "all";

/** Adds a warning to an outcome. */
export function withWarning(outcome: ChangeOutcome, message: MessageLike | undefined): ChangeOutcome {
  const all = message && allWarnings([outcomeWarning(outcome), message]);
  return all ? { ...outcome, ...withFields("warning", all) } : outcome;
}

/** The warning of an outcome with its fields, if it has one. */
export function outcomeWarning(outcome: ChangeOutcome): Message | undefined {
  return outcome.warning === undefined ? undefined : messageAt(outcome, "warning");
}

/** A migration that runs in the background. */
export interface BegunMigration {
  /**
   * The host that has the VM afterwards. Rejects if the VM stayed; with `cancelled` if that was requested.
   */
  readonly ended: Promise<{ readonly host: string }>;
}

/**
 * The operations on the VMs of this host (protocol.md §1), one method each. Each resolves when it is done (a
 * shutdown by ACPI: when the guest has been asked). If it throws a VirtxError, nothing has changed.
 *
 * A client that disconnects does not stop a change half-way; only a cancellation through the control does.
 */
export interface VmUseCases {
  readonly check: VmChecks;
  /** Combines these with a stop before and a start after them. */
  readonly workflows: WorkflowUseCases;
  /**
   * Provisions, defines and registers a VM. Warns of what may surprise, for example that it cannot start on
   * this host.
   * @param uuid a new UUID for it; by default one is generated
   * @returns its UUID
   */
  create(
    options: VmCreateOptions & DefinitionPermissions,
    uuid?: string,
    control?: OperationControl,
  ): Promise<string>;
  /**
   * Takes over a VM that other tools have defined, see Imports.
   * @param uuid of the VM: see importedUuid
   * @returns its UUID
   */
  import(options: VmImportOptions, uuid: string, control?: OperationControl): Promise<string>;
  /** Tells what {@link import} would do, without doing it. */
  checkImport(options: VmImportOptions, uuid: string): Promise<ImportVerdict>;
  /** The VM that an OVA on the shared storage describes. @throws VirtxError invalid */
  readOva(path: string, choice?: OvaChoice): Promise<OvaProposal>;
  /** Writes a VM to a new OVA on the shared storage. */
  exportOva(uuid: string, options: OvaExport, control?: OperationControl): Promise<void>;
  /** The plan of {@link create}, in the form of the API. */
  checkCreate(options: VmCreateOptions & DefinitionPermissions): Promise<DefinitionVerdict>;
  /** The plan of {@link update}, in the form of the API. */
  checkUpdate(
    uuid: string,
    options: UpdateRequest,
    precondition?: Precondition,
    mode?: Mode,
  ): Promise<DefinitionVerdict>;
  get(uuid: string): Promise<Vm>;
  /**
   * The host that has the VM according to the shared storage, or undefined. The claimants are preferred, in
   * their order.
   */
  recordedHost(uuid: string, claimants: readonly string[]): Promise<string | undefined>;
  /** The UUIDs of this host's VMs that have this name in libvirt. Does not ask libvirt. */
  named(libvirtName: string): readonly string[];
  /**
   * Needs POWEROFF or CRASHED, or with `apply` also RUNNING or PAUSED. It needs a definition that meets the
   * precondition, or else throws `stale`. The warning tells what waits for the next start.
   */
  update(
    uuid: string,
    options: UpdateRequest,
    control?: OperationControl,
    precondition?: Precondition,
  ): Promise<ChangeOutcome>;
  /**
   * Gives an old VM what a new one has, see changes/modernization.ts. If there is something to do, it needs
   * the same as {@link update}, and some steps a VM that is off. A dry run changes nothing, and returns the
   * obstacles instead of throwing them.
   * @param options.enrolls give it Microsoft's Secure Boot CAs instead, which only happens on request
   */
  modernize(
    uuid: string,
    options: { readonly isDryRun: boolean; readonly enrolls?: boolean },
  ): Promise<Modernization>;
  /** Which of those CAs it lacks. */
  secureBoot(uuid: string): Promise<SecureBootStatus>;
  /** Lets a client compare its document with the VM's. It also answers for a VM whose host is away. */
  userData(uuid: string): Promise<UserDataDigest>;
  /** Needs POWEROFF or CRASHED, and the precondition. After a failed wipe it throws, but the VM is gone. */
  delete(
    uuid: string,
    options: VmDeleteOptions,
    precondition?: Precondition,
    control?: OperationControl,
  ): Promise<ChangeOutcome>;
  /** If a lost host still has locks on the disks, it waits until the storage frees them. */
  boot(uuid: string, options: VmBootOptions, control?: OperationControl): Promise<void>;
  shutdown(uuid: string, options: VmShutdownOptions): Promise<void>;
  pause(uuid: string): Promise<void>;
  resume(uuid: string): Promise<void>;
  /** Resets a running guest, interrupts it, or presses keys in it. */
  signal(uuid: string, signal: GuestSignal): Promise<void>;
  /** The addresses of this host's guests, up to a minute old. It waits a few seconds at most for new ones. */
  addresses(): Promise<readonly VmAddresses[]>;
  /** Shows a running guest the present sizes of its LUNs, if they have grown. */
  rescan(uuid: string): Promise<readonly RescannedDisk[]>;
  /** What a running guest tells of itself. Without an agent, only the addresses that its host has seen. */
  guest(uuid: string): Promise<GuestInfo>;
  /** Has the agent of a running guest do something, or throws `no_guest_agent`. */
  askAgent(uuid: string, task: AgentTask): Promise<void>;
  /**
   * Refreshes the registry from libvirt, or defines a VM in libvirt that only the registry has. "locked"
   * means that it was defined without the passwords of its screens, which the registry does not hold: nobody
   * can connect to them. The operation warns of that, and of what stays on the host that had the VM.
   */
  register(uuid: string, control?: OperationControl): Promise<"refreshed" | "defined" | "locked">;
  /**
   * Begins a migration, after the target has confirmed that it can take the VM. The migration continues after
   * this has resolved. Live migration needs RUNNING or PAUSED, cold migration POWEROFF or CRASHED.
   */
  migrate(uuid: string, options: VmMigrateOptions, control?: OperationControl): Promise<BegunMigration>;
  /** The answers of all hosts that could be the target, the best one first. */
  migrationTargets(
    uuid: string,
    options: VmMigrateOptions,
    mode?: Mode,
  ): Promise<readonly MigrationVerdict[]>;
  /** The current migration, or else the last one. */
  migration(uuid: string): Promise<MigrationInfo>;
  /** Resolves when the migration has ended and the VM is back where it was. */
  abortMigration(uuid: string): Promise<void>;
}

/**
 * The dry runs of the {@link VmUseCases} with the same names. Each throws what the change would throw before
 * it begins, and changes nothing. A text is a warning.
 */
export interface VmChecks {
  boot(uuid: string, options: VmBootOptions): Promise<MessageLike | undefined>;
  shutdown(uuid: string, options: VmShutdownOptions): Promise<void>;
  pause(uuid: string): Promise<void>;
  resume(uuid: string): Promise<void>;
  signal(uuid: string, signal: GuestSignal): Promise<void>;
  rescan(uuid: string): Promise<void>;
  askAgent(uuid: string, task: AgentTask): Promise<void>;
  /** Unlike {@link VmUseCases.checkUpdate}, it throws the obstacles. */
  update(
    uuid: string,
    options: UpdateRequest,
    precondition?: Precondition,
    mode?: Mode,
  ): Promise<CheckedChange>;
  delete(
    uuid: string,
    options: VmDeleteOptions,
    precondition?: Precondition,
    mode?: Mode,
  ): Promise<MessageLike | undefined>;
  register(uuid: string): Promise<string | undefined>;
  exportOva(uuid: string, options: OvaExport): Promise<MessageLike | undefined>;
  abortMigration(uuid: string): Promise<void>;
}

/** What other hosts may ask of this one about migrations to it; see MigrationPeers. */
export interface MigrationTargetUseCases {
  /** Whether this host can take a VM, and otherwise every obstacle. */
  checkTarget(request: TargetCheck): Promise<MigrationVerdict>;
  /** The current status of a VM in this host's libvirt. */
  lookAt(uuid: string): Promise<DomainStatus>;
  /** Resumes a VM that was kept paused here at the end of its migration. Does nothing if it is running. */
  resumeArrived(uuid: string): Promise<void>;
  /** Takes over the start that a VM's previous host owes it. @param job see Debt */
  oweStart(uuid: string, job: string): Promise<void>;
  /**
   * Removes what a failed migration left of a VM here. Does nothing if there is nothing.
   * @throws VirtxError conflict: it runs here, or does not come from a migration
   */
  discardLeftover(uuid: string): Promise<void>;
  /**
   * Creates, keeps or removes the files into which the VM's local disks are copied.
   * @throws VirtxError conflict: the migration is not at that step
   */
  arrivingDisks(uuid: string, step: CopyStep): Promise<void>;
  receiveChunk(uuid: string, chunk: FileChunk): Promise<void>;
}

/** A pool of files, with the VMs of this host that use it. */
export interface UsedPool extends PoolView {
  /** UUIDs. */
  readonly vms: readonly string[];
}

/** A LUN of a guest, with the sizes in MiB that the guest saw before a rescan and sees now. */
export type RescannedDisk = RescanItem;

/** What an iSCSI portal shows to this host. */
export interface IscsiDiscovery {
  /** The name with which this host has logged in. */
  readonly initiator: string;
  readonly luns: readonly LunView[];
  /** The targets that do not tell their LUNs, each with the reason. */
  readonly closed: ReadonlyMap<string, string>;
}

/** A LUN, with the VMs of this host that have it. */
export interface UsedLun extends LunView {
  /** UUIDs. */
  readonly vms: readonly string[];
}

/** The pools of files and LUNs as this host sees them. Nothing here asks a file system, a disk or libvirt. */
export interface PoolUseCases {
  list(): readonly UsedPool[];
  /** It waits up to 2 s for iSCSI portals. */
  luns(): Promise<readonly UsedLun[]>;
  /**
   * Asks a portal for its LUNs, whether it is allowed or not.
   * @param portal with its port
   * @throws VirtxError storage_unavailable, conflict: it does not answer, or refuses this host
   */
  discover(portal: string): Promise<IscsiDiscovery>;
  /** The volumes that VMs of this host have: the UUID of the VM, by path. */
  volumeUsers(): ReadonlyMap<string, string>;
  /** The guests of this host that an I/O error has paused, by UUID. */
  paused(): ReadonlyMap<string, IoPause>;
}

/** What the shared storage says of a LUN. Hosts are UUIDs. */
export interface LunState {
  /** What keeps it from two guests: a lease, or that it belongs to one host. */
  readonly guard: "lease" | "host";
  readonly assigned?: string;
  /** Set if hosts fence it by persistent reservations. */
  readonly fence?: true;
  readonly wipe?: { readonly state: "running" | "unfinished"; readonly host: string };
}

/** What administrators do with LUNs, which are named by their ids (lunId). */
export interface LunUseCases {
  /** Returns a function that tells the state of a LUN, or undefined if the storage has not answered soon. */
  states(): Promise<(lun: Pick<UsedLun, "name" | "vms">) => LunState | undefined>;
  /** Names the one host that may use a LUN without a lease, or none. */
  assign(id: string, host: string | undefined, mode?: Mode): Promise<void>;
  /**
   * Switches its fence on or off.
   * @param path leads to the LUN on this host
   * @param vms those that have it, on any host
   */
  fence(path: string, isOn: boolean, vms: readonly string[], mode?: Mode): Promise<void>;
  /** @param path leads to the LUN on this host */
  wipe(id: string, path: string, options: WipeOptions, control?: OperationControl): Promise<void>;
  /** The dry run of {@link wipe}. */
  checkWipe(id: string, path: string, options: WipeOptions): Promise<void>;
}

/** The sessions of this host's kernel with iSCSI targets. Each method may be repeated. */
export interface IscsiSessionUseCases {
  login(node: IscsiNode): Promise<void>;
  rescan(): Promise<void>;
  /** @throws VirtxError conflict: this host or one of its VMs has a LUN of the target */
  logout(node: IscsiNode, mode?: Mode): Promise<void>;
}

export interface UndeleteOptions {
  /** Another name for a deleted VM, after which its files get new paths. */
  readonly name?: string | undefined;
  /** The MAC addresses of NICs that it leaves behind. */
  readonly remove_nets?: readonly string[] | undefined;
}

/**
 * The trash: files that were deleted and can be restored. It is on the shared storage, so any host can work
 * on it.
 */
export interface TrashUseCases {
  /** How many hours this host keeps what it deletes, or 0 if it keeps nothing. */
  readonly hours: number;
  /** Entries whose VM is unknown are always listed. */
  list(wanted?: (owner: TrashOwner) => boolean): Promise<readonly TrashedVm[]>;
  /** Puts all files back, or none. Defines the VM on this host if it was deleted and no host has it. */
  restore(id: string, options?: UndeleteOptions): Promise<RestoredVm>;
  /** The host that has the VM of an entry, as far as this one knows. */
  hostOf(id: string): Promise<string | undefined>;
  /** Gives a VM of this host the disks and state that an entry has of it. What they replace is trashed. */
  undo(id: string, mode?: Mode): Promise<TrashUndo>;
  /**
   * @param options force: also delete files that virtxd did not put there, and entries that cannot be read
   * @returns whose entry it was
   */
  empty(
    id: string,
    options: { readonly force?: boolean | undefined },
  ): Promise<{ readonly vm: string; readonly name: string } | undefined>;
  /** Empties every entry that needs no force. */
  emptyAll(): Promise<EmptiedTrash>;
  /** The dry runs of {@link restore}, which may return a warning, and {@link empty}. */
  checkRestore(id: string, options?: UndeleteOptions): Promise<MessageLike | undefined>;
  checkEmpty(id: string, options: { readonly force?: boolean | undefined }): Promise<void>;
}
