// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { leasesIn } from "../../domain_xml/devices/leases.ts";
import { supports } from "../../model/storage/disk_ref.ts";
import { errorDetail, ignoring } from "../../model/error.ts";
import { safe, withFields } from "../../model/message.ts";
import { vmLeaseKey, volumeLeaseKeys } from "../../model/storage/lease_key.ts";
import type { Change } from "../../registry/change.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { ChangeOutcome } from "../interfaces/use_cases.ts";
import { endDiskLeases, endUnusedLeases } from "../leases/ended_leases.ts";
import type { LastOwners } from "../ownership/last_owners.ts";
import { lost, nameIn, unleased } from "./change_plan.ts";
import type { StateStep } from "./state_step.ts";
import { retainedIn } from "../../domain_xml/copies/claimed_disks.ts";

/** Dependencies of {@link DiskRemoval}. */
export interface DiskRemovalOptions {
  readonly storage: Pick<Storage, "files" | "disks" | "leases">;
  readonly state: Pick<StateStep, "forTrash">;
  readonly lastOwners?: Pick<LastOwners, "vmOwners"> | undefined;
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
   * Moves the disks that the change removes into the trash, with the state that belongs to them, or deletes
   * them. A disk that cannot be removed does not prevent the end of the change, unless it is a volume.
   * @throws VirtxError storage_unavailable: a volume cannot be deleted now
   */
  async discard(change: Change): Promise<ChangeOutcome> {
    const { id, vm, oldXml, newXml, removed, marks, now, replacedBy: by } = change;
    if (removed.length === 0 && !by) return {};
    if (removed.length > 0 && marks === undefined) {
      const paths = removed.join(", ");
      const warning =
        `an earlier version did not record which files are to be deleted, so they stay: ${paths}`;
      this.#o.log.warn(warning, { vm });
      return withFields("warning", safe(warning));
    }
    const marked = removed.flatMap((path) => {
      const mark = marks?.[path];
      return mark === undefined ? [] : [{ path, mark }];
    });
    const files = marked.filter(({ path }) => !supports(path, "destroy"));
    const volumes = marked.filter(({ path }) => supports(path, "destroy"));
    for (const { path, mark } of volumes) await this.#o.storage.disks.destroy(path, mark);
    try {
      const state = await this.#o.state.forTrash(change, files.length > 0);
      const keptVolumes = by && await this.#keptVolumes(change);
      const replaced = by && oldXml && newXml
        ? { by, oldXml, newXml, ...keptVolumes && { volumes: keptVolumes } }
        : undefined;
      const xml = newXml === undefined ? oldXml : undefined;
      const { failures: failed, until } = await this.#o.storage.files.discard({
        id,
        vm,
        name: nameIn(oldXml) ?? vm,
        host: this.#o.host,
        xml,
        wasUnfiltered: xml ? await this.#o.lastOwners?.vmOwners?.isUnfiltered(vm, xml) : undefined,
        pruned: newXml === undefined ? change.pruned === true : undefined,
        replaced,
        hasRetained: replaced &&
          (lost(change).some((path) => path in retainedIn(replaced.newXml) || path in (keptVolumes ?? {})) ||
            await this.#leavesFile(change)),
        files: [...files, ...state.files],
        untilEmptied: change.untilEmptied,
        now: now === true,
      });
      const destroyed = until === undefined
        ? []
        : volumes.map(({ path }) => `volume "${path}" is deleted permanently`);
      // A restore of a lost disk leaves nothing to go back to.
      const undoes = replaced !== undefined && marked.length === removed.length;
      const failures = [...failed, ...destroyed, ...state.warnings];
      return {
        ...(failures.length > 0 && withFields("warning", safe(failures.join("; ")))),
        ...(until !== undefined && { trash: { id, until, ...undoes && { undoes } } }),
      };
    } catch (error) {
      logFailure(this.#o.log, "warn", "cannot remove a VM's disks", error, { vm });
      return withFields("warning", errorDetail(error));
    }
  }

  /** Whether a file that the VM loses stays in place, as that of an unmanaged disk does. */
  async #leavesFile(change: Change): Promise<boolean> {
    for (const path of lost(change).filter((path) => !change.removed.includes(path))) {
      // The loss of the file or its pool may be the reason for the restore.
      if (await this.#o.storage.disks.mark(path).catch(ignoring("storage", "invalid"))) return true;
    }
    return false;
  }

  /** See Replacement.volumes. Undefined if the VM loses none. */
  async #keptVolumes(change: Change): Promise<Record<string, string> | undefined> {
    const paths = lost(change).filter((path) => supports(path, "destroy"));
    if (paths.length === 0) return undefined;
    const identities: Record<string, string> = {};
    for (const path of paths) {
      // The loss of its pool may be the reason for the restore.
      const mark = await this.#o.storage.disks.mark(path).catch((error) => {
        logFailure(this.#o.log, "warn", "cannot identify a replaced volume", error, { path });
      });
      if (mark) identities[path] = mark.inode;
    }
    return identities;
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
    else {
      await endUnusedLeases(
        this.#o,
        vm,
        volumeLeaseKeys(lost(change).filter((path) => !running.includes(path))),
      );
    }
    return left;
  }
}
