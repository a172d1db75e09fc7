// SPDX-License-Identifier: GPL-2.0-or-later
import type { Logger } from "../../diagnostics/log.ts";
import type { HostActivity } from "../../model/cluster/drain.ts";
import type { Runstate } from "../../model/enums.ts";
import type { CustomField, MigrationVerdict, VmMigrateOptions } from "../../model/vm.ts";
import type { Clock } from "../../std/clock.ts";
import type { OtherHosts } from "../../vm/interfaces/other_hosts.ts";
import type { MessageLike } from "../../model/message.ts";

/** A VM in this host's libvirt. */
export interface OwnVm {
  readonly uuid: string;
  readonly name: string;
  readonly runstate: Runstate;
  readonly memoryMiB: number;
  readonly custom: readonly CustomField[];
}

/**
 * What a drain needs of its host. Changes are the ordinary use cases, each carried out as an operation of the
 * user `by`, and throw their errors.
 */
export interface DrainedHost {
  readonly uuid: string;
  readonly others: Pick<OtherHosts, "areKnown" | "ask">;
  readonly clock: Clock;
  /** Milliseconds on a clock that nobody sets. */
  readonly monotonic: () => number;
  readonly log: Logger;
  /** Waits. @throws the signal's reason */
  pause(ms: number, signal: AbortSignal): Promise<void>;
  nameOf(host: string): string;
  vms(): readonly OwnVm[];
  vm(uuid: string): OwnVm | undefined;
  /** Asks libvirt afresh. Never throws. */
  activity(): Promise<HostActivity>;
  isCordoned(): boolean;
  /** Where the cluster shows a VM, and whether it is between two hosts. Undefined if it is not known. */
  find(
    vm: string,
  ): { readonly host: string; readonly runstate: Runstate; readonly isMoving: boolean } | undefined;
  /** The target of each migration from this host that is under way, by VM. */
  departures(): ReadonlyMap<string, string>;
  /** Why the last migration of a VM that is here has failed, or empty. */
  lastFailure(vm: string): Promise<MessageLike>;
  /** Whether a guest still exists after it has shut down. */
  isPersistent(vm: string): Promise<boolean>;
  /** The best host first. A VM that runs can be asked about a cold migration, too. */
  targets(
    vm: string,
    isLive: boolean,
    options: Pick<VmMigrateOptions, "ignore_memory" | "copy_disks">,
  ): Promise<readonly MigrationVerdict[]>;
  /** Resolves when the migration has begun. */
  migrate(vm: string, options: VmMigrateOptions, by: string): Promise<{ readonly ended: Promise<unknown> }>;
  /**
   * Until this is disposed, high availability does not take the end of the guest for its owner's wish, and
   * nothing but the drain starts the VM.
   */
  interrupt(vm: string): Disposable;
  /** Has a VM started if the drain fails to: where the drain moves it, or here after the maintenance. */
  owe(vm: string): Promise<void>;
  /** Lets that start happen here during the maintenance, too. */
  oweNow(vm: string): Promise<void>;
  /** Ends that debt, since the guest runs again. */
  repaid(vm: string): Promise<void>;
  shutDown(vm: string, force: 0 | 2, by: string): Promise<void>;
  start(vm: string, by: string): Promise<void>;
}
