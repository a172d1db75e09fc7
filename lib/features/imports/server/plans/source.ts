// SPDX-License-Identifier: GPL-2.0-or-later
/** What an import needs of the place that its VMs come from. All methods throw VirtxErrors. */
import type { ImportCandidate, ImportSurvey } from "../../../../model/api.gen.ts";
import type { SourceObstacle } from "../../../../model/storage/ova.ts";
import type { SourceFacts } from "../../../../vm/foreign/source_facts.ts";
import type { Datastores, Entry } from "../../schema/plans.ts";

export interface Source extends AsyncDisposable {
  /** @param signal aborts when nobody waits for the answer any more */
  survey(signal: AbortSignal): Promise<FoundVms>;
  /** @param key see recordKey */
  original(entry: Entry, key: string): Original;
}

export interface FoundVms extends Pick<ImportSurvey, "datastores"> {
  readonly vms: readonly FoundVm[];
  /** The IDs or files of Proxmox's containers. */
  readonly containers?: readonly string[];
}

export interface FoundVm {
  /** Its obstacles are only those that are peculiar to this source. No plan can override them. */
  readonly candidate: ImportCandidate;
  readonly facts?: SourceFacts | undefined;
  /** Those that all sources share; see vm/foreign/obstacles.ts. */
  readonly sourceObstacles?: readonly SourceObstacle[] | undefined;
  /** What its configuration alone says it would lose, for a VM whose disks cannot be read. */
  readonly losses?: readonly string[];
  /** How to turn off each thing that would start the original again. */
  readonly restarts?: readonly string[];
  /** Empty if its files tell all about them. */
  readonly nics: readonly FoundNic[];
  readonly canShutDown: boolean;
}

export interface FoundNic {
  readonly mac: string;
  readonly network: string;
  readonly connectsAtStart: boolean;
  readonly isUp: boolean;
}

/** A VM at its source. Nothing here can delete it, or write to its disks. */
export interface Original {
  /** Undefined if there are only its files. */
  readonly controls?: Controls;
  /** Asks a hypervisor that has no controls. Unlike a lock file, its answer cannot be stale. */
  isOff?(): Promise<boolean>;
  inspect(): Promise<FoundVm>;
  /** Changes when its guest writes. */
  stamp(): Promise<string>;
  /** Calls `check` with files that have all but the data. The guest may still run. */
  preview<T>(check: (files: OriginalFiles) => Promise<T>): Promise<T>;
  /** Downloads what is not mounted. */
  fetch(transfer: Transfer): Promise<OriginalFiles>;
  discardDownload?(): Promise<void>;
}

export interface Controls {
  /** What would keep it from being shut down, or from being given back. */
  check(): Promise<Pick<ImportCandidate, "obstacles" | "warnings">>;
  /** Whether its hypervisor refuses to start any VM, so that trying again is of no use. */
  refusesStarts(): Promise<boolean>;
  /** @throws VirtxError not_found if it was deleted, and another kind if its state is unknown */
  isOff(): Promise<boolean>;
  /** Only asks the guest. */
  shutDown(): Promise<void>;
  setPower(isOn: boolean): Promise<void>;
  /** Keeps it off the network if somebody starts it, unless {@link check} has warned that it cannot. */
  disconnect(): Promise<void>;
  /** Links can only be set while it runs. */
  restoreNics(nics: readonly FoundNic[]): Promise<void>;
}

export interface Transfer {
  readonly signal: AbortSignal;
  readonly progress: (doneBytes: number, totalBytes: number) => void;
}

export interface OriginalFiles {
  /** These two are for readOva. */
  readonly path: string;
  readonly datastores: Readonly<Record<string, string>>;
  /** The datastore of each disk, in the order of the proposal. */
  readonly diskDatastores: readonly string[];
  readonly isDownload: boolean;
}

export function mountsOf(datastores: Datastores): Readonly<Record<string, string>> {
  return Object.fromEntries(
    Object.entries(datastores).flatMap(([name, { mount }]) => mount ? [[name, mount]] : []),
  );
}
