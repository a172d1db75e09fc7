// SPDX-License-Identifier: GPL-2.0-or-later
import { logPeriodicFailure } from "../../diagnostics/defect.ts";
import type { Health } from "../../diagnostics/health.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { formerDiskPaths, historyChange } from "../../domain_xml/disk_history.ts";
import { hasForeignBases } from "../../domain_xml/foreign_bases.ts";
import { type SwitchedDisk, switchedRecord } from "../../domain_xml/identities.ts";
import { showDomain } from "../../domain_xml/show.ts";
import { pathOfDisk } from "../../domain_xml/writable_disks.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import type { DomainEvent } from "../../libvirt/bindings/events.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { joined, mention, msg, safe } from "../../model/message.ts";
import { diskRef } from "../../model/storage/disk_ref.ts";
import { isImageFile } from "../../model/storage/image.ts";
import { isSnapshotFile } from "../../model/storage/snapshot.ts";
import { allDisks, type Disk, isWritten } from "../../model/vm.ts";
import { quoteIfNeeded } from "../../std/quote.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { ownOverlaidFiles } from "./overlaid_files.ts";
import type { VmQueue } from "../queue/queue.ts";
import type { CloneBases } from "../ownership/clone_bases.ts";
import type { DiskOwners } from "../ownership/disk_owners.ts";

/** VIR_DOMAIN_BLOCK_JOB_TYPE_COPY */
const COPY_JOB = 2;
/** virConnectDomainEventBlockJobStatus */
const JobStatus = { completed: 0, ready: 3 } as const;
/** Backup scripts keep an overlay while they copy its backing file. */
const EXPECTED_MS = 6 * 3_600_000;
/** How soon a VM with an overlay is checked again, or one whose check has failed or is still to come. */
const AGAIN_MS = 60_000;
const SOURCES = /<source (?:file|dev)=[^>]*/g;

/** Dependencies of {@link SwitchedDisks}. */
export interface SwitchedDisksOptions {
  readonly monitor: Pick<HostMonitor, "domain" | "domains" | "refresh">;
  readonly hypervisor: Pick<Hypervisor, "definition" | "setMetadata">;
  readonly storage: Pick<Storage, "reach" | "refusal">;
  readonly owners: Pick<DiskOwners, "unrecorded" | "users">;
  readonly cloneBases: Pick<CloneBases, "known">;
  readonly queue: Pick<VmQueue, "locked">;
  /** Whether virtxd itself is changing or migrating the VM. */
  readonly isOpen: (vm: string) => Promise<boolean>;
  readonly health: Health;
  readonly clock: () => number;
  readonly log: Logger;
}

/** What the last look at a VM has found. */
interface Seen {
  /** Its definition when it was last checked in full. */
  readonly xml: string | undefined;
  /** The definition that needs no check before `dueAt`. */
  readonly skipped: string;
  readonly dueAt: number;
  /** Set until it is known whether the VM came with an overlay. */
  readonly isNew?: boolean;
}

/** A copy that QEMU has made of a disk. */
interface Copy {
  readonly source: string;
  isOver: boolean;
}

/**
 * Follows the disks to which other tools give another file: an overlay, its backing file again, or a copy
 * (virsh blockcopy). It records that they are the same disks, and reports the overlays.
 */
export class SwitchedDisks {
  readonly #o: SwitchedDisksOptions;
  readonly #seen = new Map<string, Seen>();
  /** By VM and target. Only the events tell a copy from any other file that virsh puts there. */
  readonly #copies = new Map<string, Map<string, Copy>>();

  constructor(options: SwitchedDisksOptions) {
    this.#o = options;
  }

  hear(event: DomainEvent): void {
    if (event.kind !== "block_job" || event.type !== COPY_JOB) return;
    const { uuid, disk, status } = event;
    const xml = this.#o.monitor.domain(uuid)?.xml;
    const copies = this.#copies.getOrInsertComputed(uuid, () => new Map());
    const source = copies.get(disk)?.source ?? (xml && pathOfDisk(xml, disk));
    if (source && (status === JobStatus.ready || status === JobStatus.completed)) {
      copies.set(disk, { source, isOver: status === JobStatus.completed });
    } else copies.delete(disk);
  }

  /** Checks the VMs whose files have changed. For the others it does next to nothing. */
  async look(): Promise<void> {
    const { monitor, storage, health, clock, log } = this.#o;
    for (const vm of this.#seen.keys()) {
      if (monitor.domain(vm)) continue;
      this.#seen.delete(vm);
      this.#copies.delete(vm);
      health.clear(causeOf(vm));
    }
    const now = clock();
    const due: (readonly [vm: string, xml: string])[] = [];
    for (const { uuid, xml, arriving } of monitor.domains()) {
      if (xml !== undefined && !arriving && this.#isDue(uuid, xml, now)) due.push([uuid, xml]);
    }
    for (const [vm, xml] of due) {
      if (await storage.refusal({ atGlance: true }) !== undefined) return;
      try {
        await this.#check(vm);
      } catch (error) {
        this.#seen.set(vm, { xml: this.#seen.get(vm)?.xml, skipped: xml, dueAt: clock() + AGAIN_MS });
        logPeriodicFailure(log, "cannot look for overlays of other tools", error, { vm });
      }
    }
  }

  #isDue(vm: string, xml: string, now: number): boolean {
    const seen = this.#seen.get(vm) ??
      this.#seen.getOrInsert(vm, { xml, skipped: xml, dueAt: now + AGAIN_MS, isNew: true });
    if (this.#copies.has(vm) && this.#endedCopies(vm).length > 0) return true;
    if (seen.skipped !== xml) {
      if (seen.skipped.match(SOURCES)?.join() !== xml.match(SOURCES)?.join()) return true;
      this.#seen.set(vm, { ...seen, skipped: xml });
    }
    // The headers of all images are read anyway, so a start with many VMs need not read them twice.
    const bases = seen.isNew ? this.#o.cloneBases.known(vm, xml) : undefined;
    if (bases === undefined) return seen.dueAt <= now;
    if (!bases.every(isImageFile) || hasForeignBases(xml)) return true;
    this.#seen.set(vm, { xml, skipped: xml, dueAt: Infinity });
    return false;
  }

  #endedCopies(vm: string): readonly (readonly [target: string, Copy])[] {
    return [...this.#copies.get(vm) ?? []].filter(([, { isOver }]) => isOver);
  }

  async #check(vm: string): Promise<void> {
    const { monitor, isOpen, clock } = this.#o;
    const copies = this.#endedCopies(vm);
    const xml = (copies.length > 0 ? await monitor.refresh(vm) : monitor.domain(vm))?.xml;
    if (xml === undefined) return;
    const { def } = showDomain(vm, xml);
    const earlierXml = this.#seen.get(vm)?.xml;
    const before = earlierXml === undefined ? [] : allDisks(showDomain(vm, earlierXml).def).filter(isWritten);
    const bases = await ownOverlaidFiles(this.#o, { uuid: vm, xml, def }, before.map(({ path }) => path));
    const disks = allDisks(def).filter(isWritten);
    const basesOf = (disk: Disk): readonly string[] =>
      bases.filter(({ id }) => id === disk.id).map(({ path }) => path);
    const overlays = disks.map((disk) => ({ path: disk.path, earlier: basesOf(disk) }))
      .filter(({ earlier }) => earlier.length > 0);
    const history = formerDiskPaths(xml, def);
    const unrecorded = disks.flatMap((disk): readonly SwitchedDisk[] => {
      const left = [
        ...before.filter(({ id }) => id === disk.id).map(({ path }) => path),
        ...copies.filter(([target]) => pathOfDisk(xml, target) === disk.path).map(([, { source }]) => source),
      ];
      const earlier = [...new Set([...left, ...basesOf(disk)])].filter((file) =>
        diskRef(file).medium !== "network" && !isSnapshotFile(file) &&
        disks.every(({ path }) => path !== file)
      );
      const isKnown = (file: string): boolean =>
        history.some(({ id, path }) => id === disk.id && path === file);
      return earlier.every(isKnown) ? [] : [{ path: disk.path, earlier }];
    });
    // The next look sees the outcome.
    if (unrecorded.length > 0 && (await isOpen(vm) || !await this.#record(vm, xml, unrecorded))) return;
    const recordedXml = unrecorded.length > 0 ? monitor.domain(vm)?.xml : xml;
    for (const [target] of copies) this.#copies.get(vm)?.delete(target);
    await this.#report(vm, def.name, overlays);
    const dueAt = overlays.length > 0 ? clock() + AGAIN_MS : Infinity;
    this.#seen.set(vm, { xml: recordedXml, skipped: xml, dueAt });
  }

  /** @returns false if the VM has another definition by now */
  async #record(vm: string, xml: string, disks: readonly SwitchedDisk[]): Promise<boolean> {
    const { hypervisor, monitor, queue, log } = this.#o;
    return await queue.locked(vm, async () => {
      const isCurrent = await hypervisor.definition(vm) === xml;
      for (const disk of isCurrent ? disks : []) {
        const { id, change } = switchedRecord(await hypervisor.definition(vm), disk);
        await hypervisor.setMetadata(vm, change);
        const formers = disk.earlier.toReversed().map((path) => ({ id, path }));
        await hypervisor.setMetadata(vm, historyChange(await hypervisor.definition(vm), formers));
        log.info("another tool has given a disk another file", { vm, path: disk.path, was: disk.earlier[0] });
      }
      await monitor.refresh(vm);
      return isCurrent;
    });
  }

  async #report(vm: string, name: string, overlays: readonly SwitchedDisk[]): Promise<void> {
    const { owners, health } = this.#o;
    // A merge would ruin the images of other VMs that build on the same file.
    const bases = overlays.flatMap(({ earlier }) => earlier.slice(0, 1));
    const shared = bases.length === 0 ? undefined : await owners.users(bases, vm, "any");
    const mergeable = overlays.filter(({ earlier: [base = ""] }) => !shared?.has(base));
    const [first] = mergeable;
    if (first === undefined) return void health.clear(causeOf(vm));
    const files = mergeable.map(({ path, earlier: [base = ""] }) =>
      msg`"${mention.path(path)}" on "${mention.path(base)}"`
    );
    health.report(causeOf(vm), {
      code: "disk_overlaid",
      subject: `vm:${vm}`,
      expectedMs: EXPECTED_MS,
      reason: msg`VM "${
        mention.vm(name, vm)
      }" writes to an overlay of another tool, which prevents clones, moves,
        migrations, and backups while it is off: ${joined(files, ", ")}`,
      remedy: msg`On its host, run virsh snapshot-delete ${
        safe(vm)
      } --current. If libvirt has no snapshot of it,
        start the VM and run virsh blockcommit ${safe(vm)} ${mention.path(quoteIfNeeded(first.path))} --active
        --shallow --pivot`,
    });
  }
}

function causeOf(vm: string): string {
  return `overlays ${vm}`;
}
