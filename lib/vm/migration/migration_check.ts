// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import type { Equipment } from "../../host/equipment.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import { diskRef, needsLease } from "../../model/storage/disk_ref.ts";
import { NetType } from "../../model/enums.ts";
import { errorDetail, orRefusal, VirtxError } from "../../model/error.ts";
import { CORDON_REASON, maintenanceReason } from "../../model/cluster/host_settings.ts";
import { parseNeed } from "../../model/definition/needs.ts";
import type { MigrationVerdict } from "../../model/vm.ts";
import { formatSize } from "../../model/sizes.ts";
import { messageAt, msg, safe } from "../../model/message.ts";
import type { HostSettingsRecords } from "../../registry/host_settings.ts";
import { isUnicastAddress } from "../../std/ip.ts";
import { isSameDevice, worldWideName } from "../../storage/drivers/lun/block_devices.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { DiskOwners } from "../ownership/disk_owners.ts";
import type { DiskUsers } from "../ownership/disk_users.ts";
import { type AskedLibvirt, checkLibvirt } from "./libvirt_check.ts";
import type { TargetCheck } from "../../wire/migrations.ts";
import { Obstacles, verdictOf } from "./migration_obstacles.ts";
import { networkName } from "../../placement/from_inventory.ts";

/** Dependencies of {@link TargetChecker}. */
export interface TargetCheckerOptions {
  readonly hypervisor: AskedLibvirt & Pick<Hypervisor, "encryptionProblem" | "phantom" | "schema">;
  readonly monitor: Pick<HostMonitor, "uuid" | "hasBridge" | "withPresentVms" | "memory" | "isShuttingDown">;
  readonly equipment: Pick<Equipment, "lacks">;
  readonly hostSettings: Pick<HostSettingsRecords, "of">;
  readonly inventory: Pick<Inventory, "host">;
  readonly storage: Pick<Storage, "id" | "disks" | "iscsi" | "refusal" | "leases" | "arriving" | "paths">;
  /** Knows the disks of this host's VMs only. The source checks those of other hosts. */
  readonly localDisks: Pick<DiskUsers, "users">;
  readonly owners: Pick<DiskOwners, "recorded">;
}

/**
 * Checks whether this host can be the target of a migration. Each question goes to the authority: libvirt
 * compares processors, the kernel knows the bridges, and the storage tells whether a path is the same file on
 * both hosts.
 */
export class TargetChecker {
  readonly #o: TargetCheckerOptions;

  constructor(options: TargetCheckerOptions) {
    this.#o = options;
  }

  /**
   * Finds all obstacles, not only the first one. A question that fails is an obstacle too; this throws only
   * on defects.
   */
  async check(request: TargetCheck): Promise<MigrationVerdict> {
    const { monitor, inventory } = this.#o;
    const obstacles = new Obstacles();
    let address: string | undefined;
    try {
      this.#bridges(request, obstacles);
      const unencrypted = request.live ? this.#o.hypervisor.encryptionProblem : undefined;
      obstacles.require(unencrypted === undefined, "certificate", msg`QEMU here ${safe(unencrypted ?? "")}`);
      const phantom = await this.#o.hypervisor.phantom(request.vm);
      obstacles.require(phantom === undefined, "defined", phantom ?? "");
      [address] = await Promise.all([
        this.#settings(request, obstacles),
        // A VM that is off needs what a start needs. libvirt's comparison would ask for more.
        checkLibvirt(
          this.#o.hypervisor,
          request.platform && !request.live ? { ...request, cpu: "" } : request,
          obstacles,
        ),
        this.#storage(request, obstacles),
        this.#leases(request, obstacles),
        this.#needs(request, obstacles),
        this.#schema(request, obstacles),
        this.#disks(request, obstacles),
      ]);
    } catch (error) {
      if (!(error instanceof VirtxError)) throw error;
      obstacles.require(false, "away", errorDetail(error));
    }
    const host = inventory.host(monitor.uuid);
    const verdict = verdictOf(
      host && monitor.withPresentVms(host, request.vm),
      monitor.uuid,
      request,
      obstacles,
    );
    if (verdict.fits && request.follows && !request.isDormant && !request.hugepages) {
      monitor.memory.expect(request.vm, request.memoryMiB);
    }
    const hasIscsi = request.disks.some(({ path }) => diskRef(path).access === "login");
    return {
      ...verdict,
      ...address && { address },
      ...request.leases && { leases: true },
      ...request.needs && { equipped: true },
      ...hasIscsi && { initiator: await this.#o.storage.iscsi.initiatorName() },
    };
  }

  /**
   * @returns the migration address, if this migration uses one
   */
  async #settings({ live }: TargetCheck, obstacles: Obstacles): Promise<string | undefined> {
    const { storage, hostSettings, monitor } = this.#o;
    obstacles.require(!monitor.isShuttingDown, "maintenance", msg`it is shutting down`);
    if (await storage.refusal()) return undefined;
    const { maintenance, cordon, migrationAddress: address } = await hostSettings.of(monitor.uuid);
    if (maintenance) obstacles.require(false, "maintenance", maintenanceReason(maintenance));
    else if (cordon) obstacles.require(false, "cordon", CORDON_REASON);
    if (!live || address === undefined) return undefined;
    const message =
      msg`no interface here has the migration address ${address} ([virtx host set --migration-address])`;
    return obstacles.require(isOwnAddress(address), "migration_address", message) ? address : undefined;
  }

  async #needs({ vm, live, needs = [], platform = [] }: TargetCheck, obstacles: Obstacles): Promise<void> {
    for (const lack of await this.#o.equipment.lacks([...needs, ...platform], vm)) {
      const message = messageAt(lack, "message");
      // A running guest is compared as it runs. An earlier version may have started it without some features.
      if (parseNeed(lack.need).kind !== "model") obstacles.require(false, "equipment", message);
      else if (live) obstacles.warn("cpu", msg`at its next start ${message}`);
      else obstacles.require(false, "cpu", message);
    }
  }

  async #schema({ libvirt }: TargetCheck, obstacles: Obstacles): Promise<void> {
    if (libvirt === undefined) return;
    const { refusal, warning } = await this.#o.hypervisor.schema.losses(libvirt);
    if (refusal) obstacles.require(false, "lacking", refusal);
    if (warning) obstacles.warn("settings", warning);
  }

  async #leases(request: TargetCheck, obstacles: Obstacles): Promise<void> {
    const why = request.leases && await this.#o.storage.leases.objection();
    obstacles.require(why === undefined, "leases", msg`the VM has leases, which cannot be used here: ${why}`);
    const [unsafe] = request.lockedFiles?.flatMap((path) => this.#o.storage.paths.lockFlaw(path) ?? []) ?? [];
    obstacles.require(
      unsafe === undefined,
      "leases",
      msg`the guest has no lease, and file locks would not guard it here: ${unsafe}; correct that, or restart
        the VM with --lease yes`,
    );
  }

  /** The owner of an iSCSI disk is found by its identity, so that comes first. */
  async #disks(request: TargetCheck, obstacles: Obstacles): Promise<void> {
    await Promise.all(request.disks.map((disk) => this.#disk(disk, obstacles)));
    for (const why of await this.#o.storage.arriving.objections(request.vm, request.copies ?? [])) {
      obstacles.require(false, "disk_copy", why);
    }
    await this.#disksFree(request, obstacles);
  }

  #bridges({ nets }: TargetCheck, obstacles: Obstacles): void {
    for (const { name, nettype } of nets) {
      const there = nettype === NetType.network || this.#o.monitor.hasBridge(name, { orSwitch: true });
      obstacles.require(there, "bridge", msg`there is no ${safe(networkName({ name, nettype }))} here`);
    }
  }

  /**
   * Two file systems may give the same path the same inode number, so the file systems are compared as well.
   */
  async #storage({ storage: theirs, disks }: TargetCheck, obstacles: Obstacles): Promise<void> {
    const { storage } = this.#o;
    if (!disks.some(({ path }) => diskRef(path).inFilePool)) return;
    const refusal = await storage.refusal();
    obstacles.require(refusal === undefined, "storage", refusal?.detail ?? "");
    const same = theirs === undefined || storage.id === undefined || theirs === storage.id;
    obstacles.require(
      same,
      "storage",
      msg`the storage at /vms is different here (${storage.id}, not ${theirs})`,
    );
  }

  /**
   * The same path may be a different file: a local directory can have the same name. The inode number and the
   * time of creation tell, since they are the same wherever the shared storage is mounted.
   */
  async #disk(disk: TargetCheck["disks"][number], obstacles: Obstacles): Promise<void> {
    const { path } = disk;
    const here = await orRefusal(this.#o.storage.disks.identify(path));
    if (here instanceof VirtxError) {
      const advice = path.endsWith(".iso") ? msg`; eject the CD with [virtx vm update --cdrom=none]` : "";
      obstacles.require(false, "disk_missing", msg`${here.detail}${advice}`);
      return;
    }
    if (diskRef(path).medium === "block" && worldWideName(here.identity) === undefined) {
      const message =
        msg`disk "${path}" has no WWN here, so it may differ from the one at the source; if the path
          leads to the same device on every host, [virtx storage allow ${path}]`;
      obstacles.require(false, "disk_other", message);
      return;
    }
    const isAlike = isSameDevice(here.identity, disk.identity);
    const difference = isAlike
      ? msg`${here.identity}, but created at another time`
      : msg`${here.identity || msg`unknown`}, not ${disk.identity || msg`unknown`}`;
    const same = obstacles.require(
      isAlike && (here.born === undefined || disk.born === undefined || here.born === disk.born),
      "disk_other",
      msg`disk "${path}" is different here (${difference})`,
    );
    if (same) {
      obstacles.require(
        here.sizeMiB === disk.sizeMiB,
        "disk_size",
        msg`disk "${path}" has ${formatSize(here.sizeMiB)} here, not ${formatSize(disk.sizeMiB)}`,
      );
    }
  }

  /**
   * Checks that no other VM uses the disks. The block devices of a guest that runs are left out, see
   * {@link DiskOwners.requireOwn}.
   */
  async #disksFree({ vm, disks, copies = [], live }: TargetCheck, obstacles: Obstacles): Promise<void> {
    const { localDisks, owners } = this.#o;
    const paths = [...disks, ...copies].map(({ path }) => path).filter((path) => !live || !needsLease(path));
    const users = await localDisks.users(paths, vm);
    for (const path of paths) {
      const user = users.get(path) ?? (await owners.recorded(path, vm))?.description;
      obstacles.require(user === undefined, "disk_taken", msg`disk "${path}" belongs to ${user}`);
    }
  }
}

/** Whether QEMU can listen there. */
function isOwnAddress(hostname: string): boolean {
  if (!isUnicastAddress(hostname)) return false;
  try {
    Deno.listen({ hostname, port: 0 }).close();
    return true;
  } catch (error) {
    return !(error instanceof Deno.errors.AddrNotAvailable);
  }
}
