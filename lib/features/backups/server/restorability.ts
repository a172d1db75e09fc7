// SPDX-License-Identifier: GPL-2.0-or-later
/** Finds out ahead of a disaster whether the definitions in backups would restore. */
import { logFailure } from "../../../diagnostics/defect.ts";
import { VirtxError } from "../../../model/error.ts";
import { IMAGES_ROOT } from "../../../model/paths.ts";
import { type Backup, BACKUP_XML, restoredFrom } from "../../../model/storage/backup.ts";
import { type BackupPlace, rootIn } from "../../../storage/backups/layout.ts";
import { STORED_TPM_FILES } from "../../../storage/backups/tpm_files.ts";
import { fittedToLibvirt, planRestore } from "../../../vm/changes/restoring.ts";
import type { Logger } from "../../../diagnostics/log.ts";
import type { HostMonitor } from "../../../host/monitor.ts";
import type { Hypervisor } from "../../../libvirt/hypervisor.ts";
import type { BackupStore } from "../../../storage/backups/backup_store.ts";
import type { Storage } from "../../../storage/host/storage.ts";
import type { SharedDefinitions } from "../../../vm/changes/shared_definitions.ts";
import { validPlan } from "./restores.ts";
import type { Inventory } from "../../../cluster/inventory/inventory.ts";
import { hardwareNeedsInXml } from "../../../domain_xml/checks/hardware_needs.ts";
import { withOfferedChipset } from "../../../domain_xml/copies/substitutes.ts";
import type { ClusterPlatform } from "../../../host/cluster_platform.ts";
import { chipsetOf } from "../../../model/cluster/machine_type.ts";
import {
  hardwareLacks,
  type HardwareNeeds,
  isReplaceable,
  lackMessage,
} from "../../../model/definition/host_offer.ts";

interface RestorabilityOptions {
  readonly hypervisor: Pick<Hypervisor, "offers" | "schema">;
  readonly platform: Pick<ClusterPlatform, "offers">;
  readonly monitor: Pick<HostMonitor, "context" | "uuid">;
  readonly inventory: Pick<Inventory, "hosts">;
  readonly storage: Pick<
    Storage,
    "backups" | "pools" | "restoreAlerts" | "states" | "tpm" | "trash" | "variables"
  >;
  readonly store: BackupStore;
  readonly shared: Pick<SharedDefinitions, "reach">;
  readonly log: Logger;
}

/** Why each backup would not restore, by its name. */
type Refusals = ReadonlyMap<string, string>;

/**
 * Plans the restore of a deleted VM, with the restore's own code. It leaves out what changes from day to day,
 * such as free space and names that are taken.
 */
export class Restorability {
  constructor(private readonly o: RestorabilityOptions) {}

  /** Checks some backups of a VM in a pool, and raises or clears the alert about them. */
  async review(vm: string, pool: string, chosen: readonly Backup[]): Promise<Refusals> {
    const { storage: { restoreAlerts }, store, log } = this.o;
    // An alert is about all of them.
    const hasAlert = await restoreAlerts.text(vm, pool) !== undefined;
    const backups = hasAlert ? await store.describe(await store.list(vm, [pool])) : chosen;
    const refusals = await this.#refusals(backups);
    const last = backups.findLast(({ name }) => refusals.has(name));
    if (last === undefined && !hasAlert) return refusals;
    const others = refusals.size > 1 ? ` and ${refusals.size - 1} more` : "";
    const alert = last && {
      name: last.name,
      reason: `backup ${last.name}${others} of VM "${last.vmdef.name}" in ${pool} would not restore: ` +
        refusals.get(last.name),
    };
    await restoreAlerts.put(vm, pool, alert).catch((error) =>
      logFailure(log, "warn", "cannot update the alert about unrestorable backups", error, { vm, pool })
    );
    return refusals;
  }

  /** Updates an alert whose backup has been deleted. */
  async reviewIfGone(place: BackupPlace): Promise<void> {
    const { store, storage } = this.o;
    const { vm, pool } = place;
    // A local pool of another host may have the same path.
    if (!store.pools.includes(pool) || storage.pools.isLocal(`${IMAGES_ROOT}/${rootIn(pool)}`)) return;
    const backup = await store.read(place);
    if (backup === undefined || backup.isExpired) await this.review(vm, pool, []);
  }

  async #refusals(backups: readonly Backup[]): Promise<Refusals> {
    const refusals = new Map<string, string>();
    // Most backups of a VM have the same definition.
    const verdicts = new Map<string, string | undefined>();
    for (const backup of backups.filter(({ flaw }) => flaw === "")) {
      const stored = await this.o.store.read(backup);
      if (stored === undefined) continue;
      const paths = backup.disks.map(({ path, bytes }) => [path, bytes]);
      // The cluster may have lost the key of some backups' TPM state.
      const states = [BACKUP_XML, ...STORED_TPM_FILES].map((name) => stored.manifest.checksums?.[name]);
      const key = JSON.stringify([backup.vmdef, paths, states]);
      if (!verdicts.has(key)) verdicts.set(key, await this.#refusal(backup));
      const reason = verdicts.get(key);
      if (reason !== undefined) refusals.set(backup.name, reason);
    }
    return refusals;
  }

  async #refusal(backup: Backup): Promise<string | undefined> {
    const { hypervisor, monitor } = this.o;
    try {
      const def = validPlan({ backup, backups: [backup] }, {}).vmdef;
      const from = restoredFrom(def) ?? { vm: backup.vm, name: backup.name, disk: 0 };
      const offer = await hypervisor.offers.current();
      const context = { ...monitor.context(def.firmware), offer };
      const target = { uuid: backup.vm, def: withOfferedChipset(def, offer).def, context };
      const { newXml } = await fittedToLibvirt(hypervisor, await planRestore(this.o, from, target), def);
      return await this.#lackingHardware(hardwareNeedsInXml(newXml));
    } catch (error) {
      if (!(error instanceof VirtxError)) throw error;
      if (error.code === "no_such_backup") return undefined; // it has just been deleted
      if (error.kind !== "invalid" && error.kind !== "conflict") throw error;
      return error.issues.map(({ field, message }) => `${field} ${message}`).join("; ") || error.message;
    }
  }

  /** A restore goes to any host that can run the VM. */
  async #lackingHardware(needs: HardwareNeeds): Promise<string | undefined> {
    const { hypervisor, platform, inventory, monitor } = this.o;
    const lacks = await hypervisor.offers.lacks(needs);
    if (lacks.length === 0) return undefined;
    const offers = await platform.offers();
    const others = [...inventory.hosts()].filter(({ uuid, def }) =>
      uuid !== monitor.uuid && def.cpuarch.arch === needs.arch
    );
    const elsewhere = { ...needs, emulator: "", machine: chipsetOf(needs.machine) };
    if (others.some(({ uuid }) => hardwareLacks(elsewhere, offers.get(uuid)).every(isReplaceable))) {
      return undefined;
    }
    return lacks.map((lack) => String(lackMessage(lack))).join("; ");
  }
}
