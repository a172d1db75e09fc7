// SPDX-License-Identifier: GPL-2.0-or-later
import type { Health } from "../../diagnostics/health.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { ifReadable } from "../../domain_xml/xml/if_readable.ts";
import { parseAllDisks } from "../../domain_xml/parse.ts";
import type { DomainSummary } from "../../domain_xml/summary.ts";
import type { DefinedDomain, HostMonitor } from "../../host/monitor.ts";
import { diskRef } from "../../model/storage/disk_ref.ts";
import { isHung, VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import { ownsStorage } from "../../model/vm.ts";
import type { Storage } from "../../storage/host/storage.ts";

/** The condition's name in {@link Health}. */
const CAUSE = "missing disks";
/** How many VMs the condition names. The others, perhaps all of a file system, are only counted. */
const NAMED_MAX = 5;

/** Dependencies of {@link MissingDisks}. */
export interface MissingDisksOptions {
  readonly monitor: Pick<HostMonitor, "uuid" | "domains">;
  readonly storage: Pick<Storage, "files" | "paths" | "refusal">;
  readonly health: Health;
  readonly hostName: (uuid: string) => string;
  readonly log: Logger;
}

/**
 * Reports VMs of this host whose managed disks have no file here. Often a file system below /vms/ds is
 * mounted on some hosts only, and then the same path is another file on the others.
 */
export class MissingDisks {
  readonly #o: MissingDisksOptions;
  /**
   * The disks that each VM lacked at the last look. A VM that is being changed may lack a disk for a moment.
   */
  #lacking: ReadonlyMap<string, string> = new Map();
  /**
   * The managed disks in each definition. The key is its summary, which stays the same object until the
   * definition changes.
   */
  readonly #managed = new WeakMap<DomainSummary, readonly string[]>();

  constructor(options: MissingDisksOptions) {
    this.#o = options;
  }

  /** Checks once, and reports the VMs that lacked disks the last time, too. */
  async look(): Promise<void> {
    const { monitor, storage } = this.#o;
    if (await storage.refusal() !== undefined) return;
    const lacking = new Map<string, string>();
    const vms = Array.from(monitor.domains(), ({ uuid, summary, xml, arriving }) => {
      const disks = xml === undefined || arriving ? [] : this.#managedDisks({ summary, xml });
      return { uuid, name: summary.name, disks };
    });
    // Stamps are the cheapest way to look at many files. Those of a pool that hangs are left out.
    const stamps = await storage.paths.stamps(vms.flatMap(({ disks }) => disks));
    for (const { uuid, name, disks } of vms) {
      const missing: string[] = [];
      for (const path of disks) {
        const isDoubtful = stamps.get(path) === "-" || stamps.get(path) === "";
        if (isDoubtful && !await this.#exists(path)) missing.push(path);
      }
      if (missing.length > 0) lacking.set(uuid, `VM "${name}" (${uuid}): ${missing.join(", ")}`);
    }
    this.#report([...lacking].filter(([uuid]) => this.#lacking.has(uuid)));
    this.#lacking = lacking;
  }

  #report(vms: readonly (readonly [uuid: string, disks: string])[]): void {
    const { monitor, health, hostName, log } = this.#o;
    if (vms.length === 0) {
      if (health.clear(CAUSE)) log.info("all VMs have their disks again");
      return;
    }
    const more = vms.length > NAMED_MAX ? msg`; and those of ${vms.length - NAMED_MAX} more VMs` : "";
    const reason = msg`disks do not exist on host ${hostName(monitor.uuid)}: ${
      vms.slice(0, NAMED_MAX).map(([, disks]) => disks).join("; ")
    }${more}`;
    const causes = vms.map(([key, disks]) => ({ key, reason: msg`disks do not exist for ${disks}` }));
    if (health.report(CAUSE, { code: "disk_missing", reason, causes })) {
      log.error("VMs lack disks", { reason: String(reason) });
    }
  }

  #managedDisks({ summary, xml }: Pick<DefinedDomain, "summary" | "xml">): readonly string[] {
    const managed = this.#managed.get(summary) ?? managedDisks(xml);
    this.#managed.set(summary, managed);
    return managed;
  }

  async #exists(path: string): Promise<boolean> {
    try {
      return await this.#o.storage.files.exists(path);
    } catch (error) {
      // If one disk cannot be checked, the others still have to be.
      if (isHung(error)) return true;
      if (error instanceof VirtxError && ["invalid", "storage"].includes(error.kind)) return true;
      throw error;
    }
  }
}

/** None if the definition cannot be read. */
function managedDisks(xml: string): readonly string[] {
  const disks = ifReadable(() => parseAllDisks(xml))?.filter(ownsStorage) ?? [];
  return disks.map(({ path }) => path).filter((path) => diskRef(path).inFilePool);
}
