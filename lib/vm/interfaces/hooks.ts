// SPDX-License-Identifier: GPL-2.0-or-later
import type { VmEntry } from "../../cluster/inventory/inventory.ts";
import type { User } from "../../model/access/principal.ts";
import type { Recoverable } from "../../diagnostics/recoverable.ts";
import type { Mode } from "../../model/dry_run.ts";
import type { FieldIssue } from "../../model/error.ts";
import type { ErrorCode } from "../../model/error_codes.ts";
import type { Assignment, Weakening } from "../../model/network.ts";
import type { DomainContext } from "../../domain_xml/context.ts";
import type { VmCreateOptions, Vmdef } from "../../model/vm.ts";
import type { ManagedNic } from "../../wire/nics.ts";
import type { Association, AssociationKind } from "../../model/association.ts";
import type { DiskStream } from "../../model/disk_stream.ts";
import type { MessageLike } from "../../model/message.ts";

/** What VMs need from managed networks. */
export interface ManagedNetworks {
  /**
   * Why a VM cannot get the new or changed NICs of a definition.
   * @param isRecovery a missing firewall group then only closes its NIC
   */
  obstacles(
    vm: string,
    def: Vmdef,
    old?: Vmdef,
    isRecovery?: boolean,
  ): Promise<readonly (FieldIssue & { code: ErrorCode })[]>;
  /** A warning for each static address of cloud-init that its network does not let through. */
  droppedAddresses(def: Vmdef): Promise<readonly string[]>;
  /** Why a network does not work on this host. */
  whyNot(network: string, vm?: string): Promise<string | undefined>;
  /** Puts addresses and rules in force for a running guest that gets NICs. */
  admit: AttachStep;
  /** The same for a guest that migrates to this host. */
  receive(vm: string, nics: readonly ManagedNic[]): Promise<void>;
  /** The firewall rules that a VM has in this cluster, as JSON. Undefined if it is on no managed network. */
  protectionOf(def: Vmdef): Promise<unknown>;
  /** How a VM would have less protection here than by another cluster's {@link protectionOf}. */
  weakenings(protection: unknown, def: Vmdef): Promise<readonly Weakening[]>;
  /** The tags by which firewall groups select VMs, as NAME=VALUE. */
  groupTags(): Promise<ReadonlySet<string>>;
  /** The names of the networks that a user may connect VMs to. */
  usableBy(user: User): Promise<readonly string[]>;
  /** The addresses of a VM's NICs. */
  assignments(vm: string): Promise<readonly Assignment[]>;
}

/**
 * Prepares this host for a guest with this domain XML, or throws to refuse it. A dry run only checks.
 * @param cannot how an error message begins
 * @param mode.isArrival whether it comes from a remote; see Start.arrive
 */
type AttachStep = (
  vm: string,
  xml: string,
  cannot: MessageLike,
  mode?: Mode & { readonly isArrival?: boolean },
) => Promise<void>;

/** Ends work on a VM's disks that a crash has interrupted, on this host or on the VM's previous one. */
interface DiskCleanup {
  /** Whether the domain XML has the mark of such work. */
  isNeeded(xml: string | undefined): boolean;
  /** Whether it needs other pools than those of the VM's disks. Temporary overlays do not wait for it. */
  readonly needsOtherPools?: boolean;
  run(vm: string): Promise<void>;
}

/** Where the data of disk streams comes from. */
interface StreamSource {
  /** Runs beside the copy. Returns why the data cannot be trusted, and throws if it cannot tell yet. */
  verify(stream: DiskStream, signal: AbortSignal): Promise<string | undefined>;
  /** Others can write to it. `verify` then runs every few seconds and after the copy, so keep it quick. */
  readonly mayChange?: boolean;
}

/** A VM of another product that is about to be created. */
export interface ImportRequest {
  readonly options: Partial<VmCreateOptions> & { readonly ova: string };
  /** It has passed the checks of any new VM. */
  readonly def: Vmdef;
  readonly context: DomainContext;
}

/** What an import needs for its guest to work, beside the definition and the copies of its disks. */
export interface GuestImport {
  readonly obstacles: readonly (FieldIssue & { code: ErrorCode })[];
  readonly warnings: readonly FieldIssue[];
  readonly streams: readonly DiskStream[];
  edit(xml: string): string;
  /** Runs when the disks exist, before the VM is defined with this XML. Returns warnings. */
  complete(xml: string, signal?: AbortSignal): Promise<readonly string[]>;
}

/** A VM of this host, or one as it would be defined here. */
export interface VmSubject {
  readonly uuid: string;
  readonly def: Vmdef;
  readonly xml: string;
}

/** A VM on `host`, which is this one by default. */
export type PlacedVm = Omit<VmSubject, "xml"> & { readonly host?: string | undefined };

/** Periodic work takes the cluster objects as this host last read them. */
export type Freshness = "fresh" | "cached";

/** A change of a cluster object or of the access list. A side is undefined if the object does not exist. */
export interface ObjectEdit {
  readonly kind: string;
  /** The name or UUID in the request's path. */
  readonly name: string;
  readonly before: unknown;
  readonly after: unknown;
}

/** Returns the names of all objects of one kind that apply to a VM. It is called for every VM. */
export type VmSelector = (vm: VmEntry) => readonly string[];

/** Says what a feature has for a VM, so that deletions, restores, copies and switchovers account for it. */
export interface AssociationProvider {
  readonly kind: AssociationKind;
  /** The kinds of cluster object that it answers for. A test requires all that refer to VMs. */
  readonly objectKinds: readonly string[];
  /** What applies to the VM in this cluster, or would if it existed. */
  list(vm: PlacedVm, freshness: Freshness): Promise<readonly Omit<Association, "kind">[]>;
  /** For protections: whether {@link list} has just passed over an unreadable object that may apply. */
  isIncomplete?(def: Vmdef): boolean;
  /**
   * What applies to existing VMs before and after an edit of one of `objectKinds`. The result must not depend
   * on whether the edit has been written yet. Undefined if the edit changes nothing for any VM.
   */
  selectors?(
    edit: ObjectEdit,
  ): Promise<{ readonly before: VmSelector; readonly after: VmSelector } | undefined>;
  /**
   * Sets up what the VM had. Without this, the loss is reported. In a dry run, the VM does not exist yet.
   * @param had may come from a backup or a remote, so its settings need a check
   * @returns why that is not possible
   */
  restore?(vm: VmSubject, had: Association, mode: Mode): Promise<MessageLike | undefined>;
}

/** What the import of a domain does with its disks in adopted directories. Both need the VM's lock. */
export interface DiskAdoption {
  preview(vm: string): Promise<{
    /** What happens to each disk that is adopted, by its present path. */
    readonly adopted: ReadonlyMap<string, string>;
    /** Why each of the others is not. */
    readonly skipped: ReadonlyMap<string, string>;
  }>;
  adopt(vm: string): Promise<void>;
}

/** Where features take part in a VM's life cycle. They fill it in before recovery begins. */
export class VmHooks {
  /** Run before each start of a guest. */
  readonly attachSteps: AttachStep[] = [];
  /** Run before a paused guest is resumed, and throw to refuse that. */
  readonly resumeChecks: ((vm: string, cannot: MessageLike) => Promise<void>)[] = [];
  /** Run when the daemon starts, before temporary files are removed and the journal is replayed. */
  readonly recoverySteps: Recoverable[] = [];
  readonly diskCleanups: DiskCleanup[] = [];
  /** By {@link DiskStream.source}. */
  readonly streamSources = new Map<string, StreamSource>();
  readonly associations: AssociationProvider[] = [];
  /** The tokens and SSO groups whose scopes select VMs. */
  teams: () => readonly User[] = () => [];
  /** The name of another cluster's VM that this host works on, as a vault does in its drills. */
  foreignVmName: (vm: string) => string | undefined = () => undefined;
  /** The seconds between the replication cycles of a VM. Undefined unless this cluster sends it. */
  replicationIntervalS: (vm: string) => number | undefined = () => undefined;
  networks: ManagedNetworks | undefined;
  planImport: ((request: ImportRequest) => Promise<GuestImport>) | undefined;
  adoption: (() => Promise<DiskAdoption>) | undefined;
}
