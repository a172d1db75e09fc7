// SPDX-License-Identifier: GPL-2.0-or-later
import { isDefect, logFailure } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { leasesIn } from "../../domain_xml/leases.ts";
import { supports } from "../../model/disk_ref.ts";
import { errorMessage, VirtxError } from "../../model/error.ts";
import { vmLeaseKey } from "../../model/lease_key.ts";
import type { Change } from "../../registry/change.ts";
import type { FileMark } from "../../storage/file_mark.ts";
import type { Storage } from "../../storage/storage.ts";
import type { ChangeOutcome } from "../interfaces/use_cases.ts";
import { endDiskLeases, endUnusedLeases } from "../leases/ended_leases.ts";
import { nameIn, unleased } from "./change_plan.ts";

/** Dependencies of {@link DiskRemoval}. */
export interface DiskRemovalOptions {
  readonly storage: Pick<Storage, "discard" | "volumes" | "leases" | "exists">;
  /** This host's UUID. */
  readonly host: string;
  readonly log: Logger;
}

/** The step of a change that removes the disks that the VM no longer has, and their leases. */
export class DiskRemoval {
  readonly #o: DiskRemovalOptions;

  constructor(options: DiskRemovalOptions) {
    this.#o = options;
  }

  /**
   * Moves the disks that the change removes into the trash, or deletes them. A disk that cannot be removed
   * does not prevent the end of the change, unless it is a volume.
   * @throws VirtxError storage_unavailable: a volume cannot be deleted now
   */
  async discard(change: Change): Promise<ChangeOutcome> {
    const { id, vm, oldXml, newXml, removed, marks, now } = change;
    if (removed.length === 0) return {};
    if (marks === undefined) {
      const paths = removed.join(", ");
      const warning =
        `an earlier version did not record which files are to be deleted, so they stay: ${paths}`;
      this.#o.log.warn(warning, { vm });
      return { warning };
    }
    const marked = removed.flatMap((path) => {
      const mark = marks[path];
      return mark === undefined ? [] : [{ path, mark }];
    });
    const files = marked.filter(({ path }) => supports(path, "trash"));
    const volumes = marked.filter(({ path }) => !supports(path, "trash"));
    for (const { path, mark } of volumes) await this.#discardVolume(path, mark);
    try {
      const { failures: failed, until } = await this.#o.storage.discard({
        id,
        vm,
        name: nameIn(oldXml) ?? vm,
        host: this.#o.host,
        xml: newXml === undefined ? oldXml : undefined,
        files,
        now: now === true,
      });
      const lost = until === undefined
        ? []
        : volumes.map(({ path }) => `volume "${path}" is deleted permanently`);
      const failures = [...failed, ...lost];
      return {
        ...(failures.length > 0 && { warning: failures.join("; ") }),
        ...(until !== undefined && { trash: { id, until } }),
      };
    } catch (error) {
      logFailure(this.#o.log, "warn", "cannot remove a VM's disks", error, { vm });
      return { warning: errorMessage(error) };
    }
  }

  /**
   * Its pool or a lease may be held for a moment. The change then stays in the journal, and is tried again.
   */
  async #discardVolume(path: string, mark: FileMark): Promise<void> {
    try {
      await (await this.#o.storage.volumes()).discard(path, mark);
    } catch (error) {
      if (isDefect(error)) throw error;
      const message = `Cannot delete volume "${path}" yet: ${errorMessage(error)}`;
      throw new VirtxError("storage_unavailable", message, { cause: error });
    }
  }

  /**
   * Ends the leases that the VM loses by the change.
   * @param running the disks with which other tools have started it meanwhile
   * @returns why leases of disks are left, or undefined if none are
   */
  async endLeases(change: Change, running: readonly string[]): Promise<string | undefined> {
    const { vm, oldXml, newXml } = change;
    const left = await endDiskLeases(this.#o, vm, unleased(change).filter((path) => !running.includes(path)));
    if (newXml === undefined) await endUnusedLeases(this.#o, vm, [...leasesIn(oldXml).keys, vmLeaseKey(vm)]);
    return left;
  }
}
