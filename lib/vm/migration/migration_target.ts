// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostMonitor } from "../../host/monitor.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { installedGnutls, rekeysSafely } from "../../libvirt/migration/gnutls.ts";
import { unlessDefect } from "../../diagnostics/defect.ts";
import { VirtxError } from "../../model/error.ts";
import { mention, type MessageLike, msg, safe } from "../../model/message.ts";
import type { Logger } from "../../diagnostics/log.ts";
import type { MigrationVerdict } from "../../model/vm.ts";
import type { MigrationRecord, MigrationRecords } from "../../registry/migration_record.ts";
import type { Registry } from "../../registry/registry.ts";
import type { Attachments } from "../attach/attachments.ts";
import { domainStatus } from "./domain_status.ts";
import { TargetChecker, type TargetCheckerOptions } from "./migration_check.ts";
import type { CopyStep, DomainStatus, TargetCheck } from "../../wire/migrations.ts";
import type { MigrationPeers } from "../interfaces/migration_peers.ts";
import { ignoreNotFound } from "../../libvirt/ignore_not_found.ts";
import { localVariables } from "../../domain_xml/copies/variables.ts";
import { disksOf } from "../ownership/registered_disks.ts";
import { type FileChunk, isMirrored } from "../../model/storage/local_file.ts";

/** Dependencies of {@link MigrationTarget}. */
export interface MigrationTargetOptions extends TargetCheckerOptions {
  readonly hypervisor: Hypervisor;
  readonly monitor: Pick<
    HostMonitor,
    "uuid" | "hasBridge" | "isShuttingDown" | "withPresentVms" | "memory" | "refresh" | "domain"
  >;
  readonly registry: Registry;
  readonly attachments: Pick<Attachments, "arrive">;
  readonly migrations: Pick<MigrationRecords, "leadingTo" | "leaving">;
  readonly peers: Pick<MigrationPeers, "look">;
  /** Whether the VM is migrating away from here. */
  readonly isLeaving: (vm: string) => boolean;
  readonly log: Logger;
}

/** The states without a running guest. */
export const DISCARDABLE: readonly DomainStatus["presence"][] = ["off", "paused", "incoming"];

/** How long the source may take to answer about the VM. */
const SOURCE_TIMEOUT_MS = 3_000;

/**
 * What this host does for migrations to it, on requests of the source. Changes need the VM's lock. The sender
 * of a request is not authenticated, so nothing is done unless the source's record of the migration on the
 * shared storage and its libvirt confirm it.
 */
export class MigrationTarget {
  readonly #o: MigrationTargetOptions;
  readonly #checker: TargetChecker;

  constructor(options: MigrationTargetOptions) {
    this.#o = options;
    this.#checker = new TargetChecker(options);
  }

  /** Whether this host can take a VM. The source asks that before each migration, so the guest may follow. */
  async check(request: TargetCheck): Promise<MigrationVerdict> {
    const { attachments, hypervisor } = this.#o;
    const verdict = await attachments.arrive(request, () => this.#checker.check(request));
    if (request.follows && !verdict.fits) this.#o.monitor.memory.release(request.vm);
    if (!request.live || !hypervisor.migrations.areEncrypted) return verdict;
    return {
      ...verdict,
      ...rekeysSafely(installedGnutls(), Infinity) && { rekeys: true }, // its QEMU is yet to start
    };
  }

  /** The status of a VM in this host's libvirt, which the inventory then shows as well. */
  async look(vm: string): Promise<DomainStatus> {
    const { hypervisor, storage, isLeaving, monitor, log } = this.#o;
    await monitor.refresh(vm).catch(unlessDefect(log, "cannot refresh VM", { vm }));
    const status = await domainStatus(hypervisor, vm, isLeaving(vm));
    const copies = await storage.arriving.unfinishedOf(vm, disksOf(monitor.domain(vm)?.xml ?? "") ?? []);
    return copies.length > 0 ? { ...status, provisional: true } : status;
  }

  /** Resumes a guest that was kept paused here until its source had ended its own copy. */
  async resume(vm: string): Promise<void> {
    const { presence } = await this.look(vm);
    if (presence === "running") return;
    if (presence !== "paused") {
      throw new VirtxError(
        "conflict",
        msg`Cannot resume VM ${vm} after its migration: it is ${safe(presence)} here`,
      );
    }
    const { source } = await this.#recordOf("resume", vm, ({ held, running }, there) => {
      if (!held || !running) return "its migration does not hold it here";
      return there.presence === "absent" ? undefined : `it is ${there.presence} at its source`;
    });
    await this.#o.hypervisor.resume(vm);
    this.#o.log.info("resumed a VM that has arrived", { vm, source });
  }

  /** Removes what a failed migration left here, while the guest is on its source. */
  async discard(vm: string): Promise<void> {
    const { hypervisor, registry, log, isLeaving } = this.#o;
    const { presence, provisional } = await this.look(vm);
    if (presence === "absent") return;
    if (isLeaving(vm) || !DISCARDABLE.includes(presence)) {
      throw new VirtxError("conflict", msg`Cannot discard VM ${vm}: it is ${safe(presence)} here`);
    }
    const phantom = await hypervisor.phantom(vm);
    if (phantom !== undefined) throw new VirtxError("conflict", msg`Cannot discard VM ${vm}: ${phantom}`);
    // An incoming guest also waits in vain if the guest on the source has ended, or was paused all the time.
    const live: readonly DomainStatus["presence"][] = presence === "incoming" || provisional
      ? ["running", "paused", "off"]
      : ["running"];
    const { source } = await this.#recordOf("discard", vm, (_record, there) => {
      if (there.migrating) return "its migration is in progress";
      return live.includes(there.presence) ? undefined : `it is ${there.presence} at its source`;
    });
    // If they are on shared storage, the guest on the source uses them.
    const keepVariables = localVariables(await hypervisor.liveXml(vm)) === undefined;
    // libvirt may have ended it by itself.
    if (presence !== "off") await hypervisor.destroy(vm, { graceful: false }).catch(ignoreNotFound);
    await hypervisor.undefine(vm, { keepVariables }).catch(ignoreNotFound); // it may have been transient
    await registry.remove(vm);
    log.info("discarded what a migration left", { vm, presence, source });
  }

  /** Creates or removes the files for local disks while the VM is not here, or keeps them afterwards. */
  async copies(vm: string, step: CopyStep): Promise<void> {
    const { arriving } = this.#o.storage;
    const { presence } = await this.look(vm);
    const { copies } = await this.#recordOf(`${step} the disks of`, vm, (_record, there) => {
      if (step === "keep") return there.presence === "absent" ? undefined : "it is still at its source";
      if (presence !== "absent") return `it is ${presence} here`;
      return there.migrating ? "its migration is in progress" : undefined;
    });
    for (const disk of copies?.disks ?? []) {
      await (step === "create" ? arriving.create(vm, disk) : arriving[step](vm, disk.path));
    }
  }

  /** Writes to the unfinished copy of a snapshot's file. */
  async receive(vm: string, { source, id, path, offset, data }: FileChunk): Promise<void> {
    const { migrations, monitor, storage } = this.#o;
    const { target, copies } = await migrations.leaving(source, vm) ?? {};
    const file = copies?.disks.find((one) => one.path === path && !isMirrored(one));
    if (target !== monitor.uuid || copies?.id !== id || !file || offset + data.length > file.bytes) {
      throw new VirtxError(
        "conflict",
        msg`Cannot write to "${mention.path(path)}": no migration of VM ${vm} brings that data`,
      );
    }
    await storage.arriving.write(vm, path, offset, data);
  }

  /**
   * The record of the VM's migration to this host.
   * @param objection returns why the record, or the status of the VM on the source, forbids the request
   * @throws VirtxError conflict: there is no such host
   */
  async #recordOf(
    verb: string,
    vm: string,
    objection: (record: MigrationRecord, there: DomainStatus) => string | undefined,
  ): Promise<MigrationRecord> {
    const { migrations, monitor, peers, log } = this.#o;
    let reason: MessageLike = msg`no host has a record of a migration of it to this one`;
    for (const record of await migrations.leadingTo(monitor.uuid, vm)) {
      const there = await peers.look(record.source, vm, AbortSignal.timeout(SOURCE_TIMEOUT_MS));
      const found = objection(record, there);
      if (found === undefined) return record;
      reason = msg`${found}, host ${record.source}`;
    }
    log.warn("refused what only the source of a migration may ask", {
      vm,
      asked: verb,
      reason: String(reason),
    });
    throw new VirtxError("conflict", msg`Cannot ${safe(verb)} VM ${vm} after its migration: ${reason}`);
  }
}
