// SPDX-License-Identifier: GPL-2.0-or-later
import type { StoredUserData } from "../../domain_xml/user_data.ts";
import type { DiskUsage, SnapshotList } from "../../model/api.gen.ts";
import type { EditGuard, Mode } from "../../model/dry_run.ts";
import type { MessageLike } from "../../model/message.ts";
import type { Image } from "../../model/storage/image.ts";
import type { SnapshotOptions } from "../../model/storage/snapshot.ts";
import type { MeasuredContent } from "../../storage/content.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import type { Workflow } from "./workflow.ts";
import type { ChangeOutcome, VmUseCases } from "./use_cases.ts";
import type { Vmdef } from "../../model/vm.ts";

/** A revert with what comes before and after it. */
export interface RevertOptions {
  readonly name: string;
  /** Of the snapshot that had the name when the request was checked. */
  readonly id?: string | undefined;
  /** Whether a running guest is stopped by force first. */
  readonly stop?: boolean | undefined;
  readonly start?: boolean | undefined;
  /** False boots the guest even if the snapshot has its memory. */
  readonly memory?: boolean | undefined;
  /** Also revert the definition and the TPM state. */
  readonly definition?: boolean | undefined;
  /** See VmBootOptions. */
  readonly hasQuota?: boolean | undefined;
  readonly hasGrant?: boolean | undefined;
}

/** A revert that changes the definition is an update. */
export type RevertUpdates = Pick<VmUseCases, "update" | "check">;

/** What the guest saw of a disk at a snapshot. */
export interface SnapshotDisk {
  readonly content: MeasuredContent;
  /** For a file: the layers over it, the top first. */
  readonly layers?: readonly string[];
}

/** A VM as it was at a snapshot. Its name, its custom fields and the paths of its disks are today's. */
export interface SnapshotMachine {
  readonly xml: string;
  /** With the sizes that its disks had. */
  readonly def: Vmdef;
  readonly disks: ReadonlyMap<string, SnapshotDisk>;
  readonly userData: StoredUserData | undefined;
  /** Its UEFI variables, if the snapshot has them. */
  readonly variables: Uint8Array<ArrayBuffer> | undefined;
  /** How a clone differs from it. */
  readonly warnings: readonly MessageLike[];
}

/** Until it is disposed, this host neither deletes the snapshot nor merges the VM's layers. */
export interface HeldSnapshot extends Disposable {
  /** Throws if another host or tool has changed its files. Call it once they are read, or locked. */
  requireUnchanged(): Promise<undefined>;
}

/** The snapshots of this host's VMs. A VM must be off or run, unless something else is said. */
export interface SnapshotUseCases {
  list(uuid: string): Promise<SnapshotList>;
  take(uuid: string, options: SnapshotOptions, control?: OperationControl): Promise<void>;
  /** Returns the disks of a VM that is off to a snapshot. What was written after the last one is lost. */
  revert(uuid: string, name: string, control?: OperationControl): Promise<void>;
  /** The workflow around {@link revert}. It has the dry run. */
  reverting(uuid: string, options: RevertOptions, updates: RevertUpdates): Promise<Workflow>;
  /** The definition that a revert would ask for. Any host can tell. @param host the VM's */
  definitionAfter(
    uuid: string,
    host: string,
    name: string,
  ): Promise<{ readonly id: string; readonly vmdef: Vmdef }>;
  /** The definition from which a clone of a snapshot starts. It takes no lock. */
  definitionAt(uuid: string, name: string): Promise<Vmdef>;
  /** Opens a snapshot for a clone. The VM may also be paused. */
  openMachine(uuid: string, name: string, mode?: Mode): Promise<HeldSnapshot & SnapshotMachine>;
  /**
   * Opens the disks of a snapshot. Any host that has their pools can. The errors only give the reason.
   * @param host the VM's
   */
  openDisks(uuid: string, host: string, name: string): Promise<HeldSnapshot & Pick<SnapshotMachine, "disks">>;
  /** Does what an update has left in the tree. Needs the VM's lock. What fails is tried again later. */
  finishUpdate(uuid: string, merges: boolean, control?: OperationControl): Promise<ChangeOutcome>;
  /** Deletes and merges the snapshots that hold these disks, before their VM is deleted. Needs its lock. */
  releaseDisks(uuid: string, paths: readonly string[], control?: OperationControl): Promise<void>;
  /** Renames a snapshot or changes its description. No file is touched. */
  update(uuid: string, name: string, labels: SnapshotLabels, mode?: Mode): Promise<void>;
  /**
   * The snapshot is gone at once. If its files cannot be merged now, it warns, and they are merged later.
   * @param id refuses a snapshot that has got the name since
   */
  delete(
    uuid: string,
    name: string,
    control?: OperationControl,
    id?: string,
    guard?: EditGuard,
  ): Promise<void>;
  /** Drops the list of snapshots after other tools have merged their layers. It deletes no file. */
  forget(uuid: string, control?: OperationControl): Promise<void>;
  /** Their dry runs. */
  readonly check: Pick<SnapshotUseCases, "take" | "delete"> & {
    /** Returns the warning of the change. */
    forget(uuid: string): Promise<string>;
  };
}

/** Images that are made from VMs, and the VMs that need an image. */
export interface TemplateUseCases {
  /** Copies a VM of this host that is off into a new image. */
  make(uuid: string, name: string, control?: OperationControl): Promise<Image>;
  /** The dry run of {@link make}. Returns its warnings. */
  checkMake(uuid: string, name: string): Promise<MessageLike | undefined>;
  /** The VMs of all hosts that have a disk that is linked to an image. */
  dependents(name: string): Promise<readonly { readonly uuid: string; readonly name: string }[]>;
}

/** The space that the disks of this host's VMs take. */
export interface DiskSpaceUseCases {
  usage(uuid: string): Promise<readonly DiskUsage[]>;
  /** Frees the space of zeros in the thin files of a VM that is off. Tells how many MiB that was. */
  sparsify(uuid: string, control?: OperationControl, mode?: Mode): Promise<{ readonly freed: number }>;
}

/** Few hosts need these all the time, so their code is loaded by the first call. */
export interface DiskUseCases {
  snapshots(): Promise<SnapshotUseCases>;
  templates(): Promise<TemplateUseCases>;
  space(): Promise<DiskSpaceUseCases>;
}

/** What can change in a snapshot. */
export interface SnapshotLabels {
  readonly name?: string | undefined;
  readonly description?: string | undefined;
}
