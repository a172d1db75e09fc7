// SPDX-License-Identifier: GPL-2.0-or-later
/** Ends the tracking of changes that no backup builds on: dirty bitmaps, and the snapshots of RBD images. */
import { unlessDefect } from "../../../diagnostics/defect.ts";
import type { Logger } from "../../../diagnostics/log.ts";
import { readMark } from "../../../domain_xml/marks.ts";
import { OFF } from "../../../model/cluster/desired_state.ts";
import type { Mode } from "../../../model/dry_run.ts";
import { Runstate } from "../../../model/enums.ts";
import { VirtxError } from "../../../model/error.ts";
import { msg } from "../../../model/message.ts";
import { isBitmapNeeded, isBitmapOf } from "../../../model/storage/bitmap_names.ts";
import { onStorage } from "../../../posix/storage_error.ts";
import { networkVolumes } from "../../../vm/attach/pool_clients.ts";
import {
  type BitmapHolder,
  type DiskBitmaps,
  findBitmaps,
  removeBitmaps,
} from "../../../vm/changes/bitmap_removal.ts";
import { BACKUP_SNAPSHOT } from "../../../vm/snapshots/native.ts";
import type { BackupStore } from "../../../storage/backups/backup_store.ts";
import type { Storage } from "../../../storage/host/storage.ts";
import type { OriginalOptions } from "../../../vm/changes/clones.ts";
import type { VmQueue } from "../../../vm/queue/queue.ts";

const VERB = "stop tracking the changes of";

type Options = OriginalOptions & {
  readonly storage: Pick<Storage, "disks">;
  readonly store: BackupStore;
  readonly queue: Pick<VmQueue, "blockerOf">;
  readonly log: Logger;
  /** The pools that may have backups of a VM, and that this host cannot see. */
  readonly outOfSight: (vm: string) => Promise<readonly string[]>;
};

/** For the VMs of this host. Removing a bitmap is always safe: at worst, the next backup is full. */
export class ChangeTracking {
  readonly #o: Options;
  /** By VM: the backups whose bitmaps its guest may have, although its files do not show them yet. */
  readonly #unstored = new Map<string, Set<string>>();

  constructor(options: Options) {
    this.#o = options;
  }

  /** Call it when a backup is complete. */
  remember(vm: string, backup: string): void {
    if (this.#o.monitor.domain(vm)) this.#unstored.getOrInsert(vm, new Set()).add(backup);
  }

  /** Call it before a backup is deleted, on any host. @returns whether it is the latest in a pool */
  async expectDeletion(vm: string, name: string): Promise<boolean> {
    const { store } = this.#o;
    // The deletion itself reports what is wrong with the storage.
    const latest = await latestBackups(store, vm).catch(
      unlessDefect(this.#o.log, "cannot list backups", { vm }),
    );
    const deleted = latest?.find((backup) => backup.name === name);
    if (deleted) this.remember(vm, deleted.id);
    return deleted !== undefined;
  }

  /** Removes the bitmaps of a backup that has failed or been superseded. Needs the VM's lock. */
  async release(vm: string, backup: string): Promise<void> {
    this.#unstored.get(vm)?.delete(backup);
    // Those of a guest have gone with their checkpoints.
    if (await this.#o.hypervisor.isActive(vm)) return;
    const remove = async (): Promise<void> => {
      const holder = await this.#holder(vm, []);
      await this.#remove(holder, await findBitmaps(this.#o, holder, (name) => isBitmapOf(name, backup)));
    };
    await remove().catch(unlessDefect(this.#o.log, "cannot remove the bitmaps of a backup", { vm }));
  }

  /**
   * Stops tracking for all backups, or with `keepsNeeded` only for those that are deleted or superseded.
   * @throws VirtxError vm_busy; wrong_state; conflict; storage
   */
  async end(vm: string, { keepsNeeded, isDryRun }: Mode & { readonly keepsNeeded: boolean }): Promise<void> {
    const { vms, work, holders, store } = this.#o;
    const what = vms.what(vm, VERB);
    await work.onStorage(vm, VERB, async () => {
      await vms.require(vm, VERB, [...OFF, Runstate.running]);
      await holders.require(vm, VERB, { isDryRun });
      if (isDryRun) return;
      await onStorage(msg`Cannot ${what}`, async () => {
        const latest = idsOf(await latestBackups(store, vm));
        if (keepsNeeded && !await this.#seesAllPools(vm)) return;
        const holder = await this.#holder(vm, latest);
        const needed = keepsNeeded ? latest : [];
        await this.#remove(holder, await this.#unneeded(holder, needed));
        await this.#deleteVolumeSnapshots(holder, needed);
        // libvirt's refusals pass in silence, since most only say that a disk lacks the bitmap.
        const [left] = await this.#unneeded({ ...holder, backups: [] }, needed);
        if (left) {
          throw new VirtxError(
            "conflict",
            msg`QEMU has kept bitmaps in disk "${left.path}"; try again later`,
          );
        }
        this.#unstored.set(vm, new Set(needed));
      });
    }, { kind: "snapshot", isDryRun });
  }

  /** Removes what deletions on other hosts, crashes and earlier versions have left. */
  async sweep(): Promise<void> {
    const { monitor, work, log } = this.#o;
    for (const vm of this.#unstored.keys()) if (!monitor.domain(vm)) this.#unstored.delete(vm);
    for (const { uuid: vm } of [...monitor.domains()]) {
      if (work.isClosing) return;
      await onStorage(msg`Cannot read its bitmaps`, () => this.#sweep(vm))
        .catch(unlessDefect(log, "cannot remove the bitmaps that no backup needs", { vm }));
    }
  }

  /** It only takes the lock of a VM that has something to remove, and waits for nobody. */
  async #sweep(vm: string): Promise<void> {
    const { monitor, store, queue } = this.#o;
    const { runstate = Runstate.paused, xml = "" } = monitor.domain(vm) ?? {};
    if (![...OFF, Runstate.running].includes(runstate) || !xml.includes("qcow2")) return;
    const holder = await this.#holder(vm, []);
    if ((await this.#unneeded(holder, [])).length === 0 || !await this.#seesAllPools(vm)) return;
    const unneeded = await this.#unneeded(holder, idsOf(await latestBackups(store, vm)));
    if (unneeded.length > 0 && !queue.blockerOf(vm, { kind: "snapshot", origin: "schedule" })) {
      await this.end(vm, { keepsNeeded: true });
    }
  }

  async #seesAllPools(vm: string): Promise<boolean> {
    const { store, outOfSight } = this.#o;
    return (await store.probe()).hung.length === 0 && (await outOfSight(vm)).length === 0;
  }

  async #holder(uuid: string, latest: readonly string[]): Promise<BitmapHolder> {
    const { hypervisor } = this.#o;
    const xml = await hypervisor.definition(uuid);
    const live = await hypervisor.isActive(uuid) ? await hypervisor.liveXml(uuid) : undefined;
    return { uuid, xml, live, backups: [...latest, ...this.#unstored.get(uuid) ?? []] };
  }

  #unneeded(holder: BitmapHolder, backups: readonly string[]): Promise<readonly DiskBitmaps[]> {
    const isReplicated = readMark(holder.xml, "replicated") !== undefined;
    return findBitmaps(this.#o, holder, (name) => !isBitmapNeeded(name, { backups, isReplicated }));
  }

  async #remove({ uuid, xml, live }: BitmapHolder, found: readonly DiskBitmaps[]): Promise<void> {
    const { holders, owners, vms } = this.#o;
    if (found.length === 0) return;
    if (live === undefined) {
      await holders.requireIdle(uuid, VERB);
      await owners.requireOwn({ ...vms.find(uuid, VERB), xml }, VERB);
    }
    for (const disk of found) {
      await removeBitmaps(this.#o, uuid, disk).catch((error) => {
        throw error instanceof VirtxError ? VirtxError.wrap(error, msg`disk "${disk.path}"`) : error;
      });
    }
  }

  async #deleteVolumeSnapshots({ xml }: BitmapHolder, needed: readonly string[]): Promise<void> {
    for (const path of networkVolumes(xml)) {
      const { snapshots } = await this.#o.storage.disks.native(path);
      for (const name of await snapshots.list(path)) {
        const isUnneeded = name.startsWith(BACKUP_SNAPSHOT) && !needed.some((id) => name.endsWith(id));
        if (isUnneeded) await snapshots.delete(path, name);
      }
    }
  }
}

/** A VM's latest backup in each pool that answers. Only those can be built on. */
async function latestBackups(
  store: Pick<BackupStore, "history" | "probe">,
  vm: string,
): Promise<readonly { readonly id: string; readonly name: string }[]> {
  const { answering } = await store.probe();
  const histories = await Promise.all(answering.map((pool) => store.history(vm, pool)));
  return histories.flatMap((history) => history.at(-1) ?? []);
}

function idsOf(backups: readonly { readonly id: string }[]): readonly string[] {
  return backups.map(({ id }) => id);
}
