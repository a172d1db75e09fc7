// SPDX-License-Identifier: GPL-2.0-or-later
import { logPeriodicFailure } from "../../diagnostics/defect.ts";
import { joined, msg } from "../../model/message.ts";
import type { FaultCause, Health } from "../../diagnostics/health.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { ifReadable } from "../../domain_xml/xml/if_readable.ts";
import type { DomainSummary } from "../../domain_xml/summary.ts";
import { heldDisks } from "../../domain_xml/writable_disks.ts";
import type { HostMonitor, LocalDomain } from "../../host/monitor.ts";
import { Runstate } from "../../model/enums.ts";
import type { DefinitionIndex } from "./definition_index.ts";
import { forEachConcurrently } from "../../std/concurrently.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { sharingHint } from "./disk_users.ts";
import { disksOf, mayHold } from "./registered_disks.ts";

/** No hurry: definitions protect disks as well, unless two hosts want one disk at the same instant. */
export const RECORD_DISKS_MS = 300_000;
/** How many VMs are looked at at a time. */
const VMS = 8;
/** The condition's name in {@link Health}. */
const CAUSE = "disks of several VMs";
/** How many disks the condition names. The others are only counted. */
const NAMED_MAX = 5;

/** Dependencies of {@link UnrecordedDisks}. */
export interface UnrecordedDisksOptions {
  readonly monitor: Pick<HostMonitor, "domains">;
  readonly index: Pick<DefinitionIndex, "search">;
  readonly storage: Pick<Storage, "refusal">;
  /** The disks that are not recorded as the VM's. */
  readonly unrecorded: (vm: string, paths: readonly string[]) => Promise<readonly string[]>;
  /** Records disks as the VM's. Returns those that other VMs have, each with a description of its VM. */
  readonly record: (vm: string, paths: readonly string[]) => Promise<ReadonlyMap<string, string>>;
  readonly hostName: (uuid: string) => string;
  readonly health: Health;
  readonly log: Logger;
}

/** A VM that has a disk. */
interface User {
  readonly vm: string;
  readonly name: string;
}

/**
 * Records the disks of this host's VMs that virtxd has neither made nor started: those of other tools and of
 * earlier versions. If several VMs have a disk, none of them gets a record. That is reported, since only an
 * administrator can tell which VM owns the disk.
 */
export class UnrecordedDisks {
  readonly #o: UnrecordedDisksOptions;
  /** The definitions whose disks have records. A summary is the same object until its definition changes. */
  readonly #recorded = new WeakSet<DomainSummary>();

  constructor(options: UnrecordedDisksOptions) {
    this.#o = options;
  }

  /** Looks once for disks without a record, those of guests that run first, and records them. */
  async look(): Promise<void> {
    const { monitor, storage, unrecorded, record } = this.#o;
    if (await storage.refusal() !== undefined) return;
    const vms = [...monitor.domains()]
      .filter(({ summary, xml, arriving }) => xml !== undefined && !arriving && !this.#recorded.has(summary))
      .toSorted((a, b) => Number(isOff(a)) - Number(isOff(b)));
    const lacking = new Map<string, readonly string[]>();
    await this.#each(vms, async ({ uuid, summary, xml = "" }) => {
      const disks = await unrecorded(uuid, disksOf(xml) ?? []);
      if (disks.length > 0) lacking.set(uuid, disks);
      else this.#recorded.add(summary);
    });
    const users = await this.#users(new Set([...lacking.values()].flat()));
    const contested: FaultCause[] = [];
    await this.#each(vms.filter(({ uuid }) => lacking.has(uuid)), async ({ uuid, summary }) => {
      const others = new Map<string, string>();
      const disks = lacking.get(uuid) ?? [];
      for (const path of disks) {
        const other = users.get(path)?.find(({ vm }) => vm !== uuid);
        if (other !== undefined) others.set(path, other.name);
      }
      const taken = await record(uuid, disks.filter((path) => !others.has(path)));
      for (const [path, user] of [...others, ...taken]) {
        contested.push({
          key: `${uuid} ${path}`,
          reason: `"${path}" of VM "${summary.name}" (${uuid}) also belongs to ${user}${sharingHint(path)}`,
        });
      }
    });
    this.#report(contested);
  }

  /** Runs the task for several VMs at a time. If it fails for one VM, it still runs for the others. */
  async #each(vms: readonly LocalDomain[], task: (vm: LocalDomain) => Promise<void>): Promise<void> {
    await forEachConcurrently(VMS, vms, async (vm) => {
      try {
        await task(vm);
      } catch (error) {
        logPeriodicFailure(this.#o.log, "cannot record the disks of VMs", error, { vm: vm.uuid });
      }
    });
  }

  /** The VMs of all hosts that need these disks for themselves, by their definitions. */
  async #users(paths: ReadonlySet<string>): Promise<ReadonlyMap<string, readonly User[]>> {
    const { monitor, index, hostName } = this.#o;
    const users = new Map<string, User[]>();
    if (paths.size === 0) return users;
    const add = (vm: string, xml: string, name: string) => {
      const held = ifReadable(() => heldDisks(xml)) ?? [...paths].filter((path) => mayHold(xml, path));
      for (const path of held) {
        if (paths.has(path)) users.set(path, [...users.get(path) ?? [], { vm, name }]);
      }
    };
    for (const { uuid, summary, xml } of monitor.domains()) {
      if (xml !== undefined) add(uuid, xml, `VM "${summary.name}" (${uuid}) of this host`);
    }
    for await (const { host, vm, xml, file } of index.search({ isDisk: (path) => paths.has(path) })) {
      add(vm, xml, `VM ${vm} of host ${hostName(host)}, by ${file}`);
    }
    return users;
  }

  #report(contested: readonly FaultCause[]): void {
    const { health, log } = this.#o;
    if (contested.length === 0) {
      if (health.clear(CAUSE)) log.info("each disk belongs to one VM again");
      return;
    }
    const more = contested.length > NAMED_MAX ? msg`; and ${contested.length - NAMED_MAX} more` : "";
    const reason = msg`disks belong to several VMs, which destroy them if they run at the same time: ${
      joined(contested.slice(0, NAMED_MAX).map(({ reason }) => reason), "; ")
    }${more}`;
    if (health.report(CAUSE, { code: "disk_shared", reason, causes: contested })) {
      log.error("VMs have the same disks", { reason: String(reason) });
    }
  }
}

function isOff({ runstate }: LocalDomain): boolean {
  return runstate === Runstate.poweroff;
}
