// SPDX-License-Identifier: GPL-2.0-or-later
import type { MigrationVerdict } from "../../model/vm.ts";
import type { CopyStep, DomainStatus, TargetCheck } from "../../wire/migrations.ts";
import type { FileChunk } from "../../model/storage/local_file.ts";

/**
 * The requests of migrations to other hosts. All throw a VirtxError if they fail. After `unreachable`,
 * `timeout` and `unavailable` (its libvirt is away), or if the signal aborts, the outcome is unknown.
 */
export interface MigrationPeers {
  /** Whether the hosts of the cluster are known yet. Until then none seems to be alive. */
  readonly areKnown: boolean;
  /** The host's IP address, if Serf says that it is alive. */
  address(host: string): string | undefined;
  /**
   * Whether the host runs the prototype, which answers none of the requests below; see {@link MixedPeers}.
   */
  isPrototype(host: string): boolean;
  /** Asks the host whether it can take a VM. */
  check(host: string, request: TargetCheck, signal: AbortSignal): Promise<MigrationVerdict>;
  /** Asks for the status of a VM in the host's libvirt. */
  look(host: string, vm: string, signal: AbortSignal): Promise<DomainStatus>;
  /** Like {@link look}, for a host that Serf knows but does not reach: it may be running nevertheless. */
  lookBeyondSerf(host: string, vm: string, signal: AbortSignal): Promise<DomainStatus>;
  /** Makes the host look at a VM that has arrived there, and this host show the VM there. */
  seeArrival(host: string, vm: string, signal: AbortSignal): Promise<void>;
  /** Makes the host resume a VM that it keeps paused after a migration. Does nothing if the VM is running. */
  resume(host: string, vm: string, signal: AbortSignal): Promise<void>;
  /**
   * Makes the host remove what a failed migration left of a VM there: a definition without a guest, or a
   * guest that is waiting for its memory or paused, and has never run there. It refuses to touch a running
   * guest (`conflict`).
   */
  discard(host: string, vm: string, signal: AbortSignal): Promise<void>;
  /** Makes the host create, keep or remove the files for the local disks in the migration's record. */
  copies(host: string, vm: string, step: CopyStep, signal: AbortSignal): Promise<void>;
  /** Writes to one of those files, on stable storage. */
  sendChunk(host: string, vm: string, chunk: FileChunk, signal: AbortSignal): Promise<void>;
}
