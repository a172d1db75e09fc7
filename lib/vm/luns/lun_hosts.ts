// SPDX-License-Identifier: GPL-2.0-or-later
import { leasesIn } from "../../domain_xml/devices/leases.ts";
import { diskRef } from "../../model/storage/disk_ref.ts";
import { guardedEdit, type Mode } from "../../model/dry_run.ts";
import { VirtxError } from "../../model/error.ts";
import { lunLeaseKey } from "../../model/storage/lease_key.ts";
import { lunId } from "../../model/storage/pool.ts";
import { joined, type MessageLike, msg } from "../../model/message.ts";
import {
  changeLun,
  LUN_SETTINGS,
  type LunRecord,
  type LunRecords,
  lunSettings,
} from "../../registry/lun_record.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { planLeases } from "../leases/lease_plan.ts";
import { disksOf } from "../ownership/registered_disks.ts";

/** Dependencies of {@link LunHosts}. */
export interface LunHostsOptions {
  /** This host's UUID. */
  readonly host: string;
  readonly lunRecords: LunRecords;
  readonly storage: Pick<Storage, "paths" | "leases">;
  readonly hostName: (uuid: string) => string;
}

/** A VM with its definition. */
interface Definition {
  readonly uuid: string;
  readonly xml: string;
}

/** A disk of a VM that several hosts may reach, and that QEMU does not lock. */
interface Lun {
  readonly path: string;
  readonly name: string;
  readonly record: LunRecord;
}

/**
 * Keeps each LUN on one host, where no lease guards it. That is the host that an administrator has named.
 * Until one is named, a LUN stays where its VM is: the VM starts there, and goes nowhere else. LUNs that
 * guests share on purpose (`<shareable/>`) are left out.
 */
export class LunHosts {
  readonly #o: LunHostsOptions;

  constructor(options: LunHostsOptions) {
    this.#o = options;
  }

  /**
   * Names the host of a LUN. A guest that has it elsewhere keeps running, so that it can migrate there.
   * @param host undefined takes the name back
   */
  async assign(id: string, host: string | undefined, mode?: Mode): Promise<void> {
    await changeLun(this.#o.lunRecords, id, (now) => {
      guardedEdit(mode, LUN_SETTINGS.name, lunSettings(now), () => lunSettings({ ...now, host }));
      return mode?.isDryRun ? undefined : { host };
    });
  }

  /**
   * Prepares the start of a VM that holds the records of its disks. What an unfinished wipe has left on its
   * LUNs is the VM's from now on.
   * @throws VirtxError conflict: a LUN belongs to another host
   */
  async admit(vm: Definition, what: MessageLike, { isDryRun }: Mode = {}): Promise<void> {
    const { host, lunRecords } = this.#o;
    const luns = await this.#lunsOf(vm);
    requireNone(this.#objections(await this.#unleased(vm, luns, false), host, host), what);
    for (const { name, record } of luns) {
      if (record.wipe && !isDryRun) await changeLun(lunRecords, lunId(name), () => ({ wipe: undefined }));
    }
  }

  /**
   * Makes sure that this host may take a VM over. If a path leads to another LUN than before, an
   * administrator has to name this host for that LUN: after a disaster, the copies of LUNs have other names.
   * @param o.from the host that has it
   * @param o.differences see KnownDevices.differences
   * @throws VirtxError conflict
   */
  async requireTakeOver(
    vm: Definition,
    { from, differences }: { readonly from: string; readonly differences: ReadonlyMap<string, string> },
    what: MessageLike,
  ): Promise<void> {
    const { host, hostName } = this.#o;
    const luns = await this.#lunsOf(vm);
    const others = luns.filter(({ path, record }) => differences.has(path) && record.host !== host)
      .map(({ path, name }) => msg`${differences.get(path)}; to accept the current one, run
          [virtx storage assign ${name} ${hostName(host)}]`);
    requireNone(others, what);
    if (from !== host) requireNone(this.#objections(await this.#unleased(vm, luns, true), from, host), what);
  }

  /**
   * Returns a function that tells why the VM may not go to a host, with the commands that allow it.
   * @param o.from the host that has it
   * @param o.mayRun whether its guest may be running
   */
  async objections(
    vm: Definition,
    { from, mayRun }: { readonly from: string; readonly mayRun: boolean },
  ): Promise<(to: string) => readonly MessageLike[]> {
    const luns = await this.#unleased(vm, await this.#lunsOf(vm), mayRun);
    return (to) => this.#objections(luns, from, to);
  }

  #objections(luns: readonly Lun[], from: string, to: string): readonly MessageLike[] {
    const { hostName } = this.#o;
    return luns.filter(({ record }) => (record.host ?? from) !== to).map((
      { path, name, record },
    ) => msg`no lease guards disk "${path}", so it belongs to host ${hostName(record.host ?? from)} alone;
        an administrator can change that: [virtx storage assign ${name} ${hostName(to)}]`);
  }

  /** A guest that runs has the leases of its definition. Others get theirs when they start. */
  async #unleased({ uuid, xml }: Definition, luns: readonly Lun[], mayRun: boolean): Promise<readonly Lun[]> {
    const { storage } = this.#o;
    if (luns.length === 0 || !await storage.leases.areUsed()) return luns;
    const { keys } = mayRun ? leasesIn(xml) : planLeases(uuid, xml, storage);
    return luns.filter(({ name }) => !keys.includes(lunLeaseKey(name)));
  }

  async #lunsOf({ xml }: Definition): Promise<readonly Lun[]> {
    const { storage, lunRecords } = this.#o;
    const luns: Lun[] = [];
    for (const path of disksOf(xml) ?? []) {
      const name = storage.paths.worldWideName(path);
      if (name === undefined || diskRef(path).identity !== "wwn") continue; // a volume always has a lease
      luns.push({ path, name, record: (await lunRecords.read(lunId(name)))?.value ?? {} });
    }
    return luns;
  }
}

function requireNone(objections: readonly MessageLike[], what: MessageLike): void {
  if (objections.length > 0) {
    throw new VirtxError("conflict", msg`Cannot ${what}: ${joined(objections, "; ")}`);
  }
}
