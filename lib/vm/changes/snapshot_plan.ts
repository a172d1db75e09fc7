// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * What an update does to the snapshots of the disks that it takes from a VM or gives back. The result is
 * part of the new definition, so it holds or fails with the update.
 *
 * - A disk that moves to another file takes all its layers along.
 * - One that is replaced or deleted is retained: it stays in place until its last snapshot goes.
 * - One that is only detached must be usable elsewhere. The snapshots get a copy, and its layers are merged.
 */
import { declaredChain, layersOver } from "../../domain_xml/checks/disk_files.ts";
import { chainsIn, mayBeUnfinished, readTree } from "../../domain_xml/copies/snapshots.ts";
import { retainedIn } from "../../domain_xml/copies/claimed_disks.ts";
import { DiskManagement, DiskProvisioning } from "../../model/enums.ts";
import { diskRef, inNetworkPool, supports } from "../../model/storage/disk_ref.ts";
import { isImageFile } from "../../model/storage/image.ts";
import { copiedTree, type FileCopy, snapshotsWith } from "../../model/storage/retained_disks.ts";
import { released } from "../../model/storage/temporary_layers.ts";
import { newLayerId } from "../../model/storage/snapshot.ts";
import * as trees from "../../model/storage/snapshot_tree.ts";
import { allDisks, type Disk, isWritten, ownsStorage, type Vmdef } from "../../model/vm.ts";
import { mention, type MessageLike, msg, safe } from "../../model/message.ts";
import { fieldIssue } from "../../model/error.ts";
import { isSameData } from "../../std/json.ts";

import type { DiskPlan } from "./disks.ts";
import { requireNone } from "./obstacles.ts";
import { quoteIfNeeded } from "../../std/quote.ts";

export interface SnapshotRequest {
  readonly xml: string;
  readonly old: Vmdef;
  readonly plan: DiskPlan;
  /** The paths of the disks that the update would delete. */
  readonly deleted: readonly string[];
  /** See abandonedDisks. */
  readonly abandoned: readonly string[];
  /** Whether snapshots that cannot follow their disk are deleted. */
  readonly mayDrop: boolean;
  /** Set if disks give way to earlier ones with their IDs. */
  readonly goesBack?: "undo" | "revert" | undefined;
}

/** A disk that is copied with its snapshots. */
export interface TreeCopy {
  readonly from: string;
  readonly to: string;
  readonly files: readonly FileCopy[];
}

export class SnapshotPlan {
  tree: trees.SnapshotTree;
  readonly copies: TreeCopy[] = [];
  /** Files of snapshots that go to the trash with the update. They need not exist. */
  readonly obsolete: string[] = [];
  /** The images of the linked disks that return. */
  readonly images = new Map<string, string>();
  /** What the user should know, before and after. */
  readonly notes: string[] = [];
  readonly #request: SnapshotRequest;

  /**
   * Undefined if the update touches no snapshot.
   * @throws VirtxError conflict
   */
  static of(request: SnapshotRequest): SnapshotPlan | undefined {
    const { xml, old, plan, goesBack } = request;
    const wanted = allDisks(plan.def);
    const leaving = allDisks(old).filter((disk) =>
      isWritten(disk) && !wanted.some((one) => one.path === disk.path && isWritten(one))
    );
    const hasSnapshots = ({ path }: Disk): boolean =>
      inNetworkPool(path)
        ? trees.volumesOf(readTree(xml)).includes(path)
        : layersOver(xml, path).length > 0 || hasLitter(xml, path);
    const isSwapped = ({ id, path }: Disk): boolean =>
      goesBack === "revert" && wanted.some((one) => one.id === id && one.path !== path);
    const affected = leaving.filter((disk) => hasSnapshots(disk) || isSwapped(disk));
    const retained = retainedIn(xml);
    const returning = wanted.filter(({ path }) => path in retained);
    if (affected.length + returning.length === 0) return undefined;
    const result = new SnapshotPlan(request);
    for (const disk of returning) result.#attach(disk);
    for (const disk of affected) {
      if (isSwapped(disk)) result.#retain(disk, ownsStorage(disk) && supports(disk.path, "trash"));
      else result.#leave(disk);
    }
    return result;
  }

  private constructor(request: SnapshotRequest) {
    this.#request = request;
    // No copy runs beside a change of the disks.
    this.tree = released(readTree(request.xml));
  }

  #attach(disk: Disk): void {
    const { path } = disk;
    if (!isWritten(disk) || this.#request.plan.provision.some(({ created }) => created.path === path)) {
      this.#refuse(
        msg`disk "${path}" is kept for its snapshots, and can only be attached as a writable disk`,
      );
    }
    const image = this.tree.retained?.[path]?.image;
    if (image) this.images.set(path, image);
    this.tree = trees.after(this.tree, { kind: "release", disk: path });
  }

  #leave(disk: Disk): void {
    const { xml, plan, deleted, abandoned, goesBack } = this.#request;
    const { path } = disk;
    const isDeleted = deleted.includes(path);
    if (abandoned.includes(path)) return this.#abandon(path, isDeleted);
    if (allDisks(plan.def).some((one) => one.path === path)) {
      this.#refuse(msg`disk "${path}" has snapshots, so it cannot be shared; detach it, and attach it again`);
    }
    const isFile = !inNetworkPool(path);
    if (
      isFile && !isSameData(chainsIn(xml).get(path), trees.chainOf(this.tree, trees.topOf(this.tree, path)))
    ) {
      this.#refuse(
        msg`other tools have changed the files of disk "${path}"; undo that, or give up all snapshots
          with [virtx snapshot forget]`,
      );
    }
    const successor = allDisks(plan.def).find(({ source }) => source === path);
    if (successor && !successor.backup) return this.#move(disk, successor, isDeleted);
    const names = this.#namesWith(path);
    if (names && isFile && !isDeleted && !successor && !goesBack) {
      const copy = path.replace(/(\.snapshots-\w+)?(\.\w+)$/, `.snapshots-${newLayerId()}$2`);
      this.#copy(path, copy, true);
      this.#retain({ ...disk, man: DiskManagement.managed, prov: DiskProvisioning.thin }, true, copy);
      this.notes.push(`its snapshots (${names}) keep a copy of disk "${path}"`);
    } else if (names) {
      const fate = isDeleted
        ? "is deleted with the last of them"
        : "no other VM can use it until they are deleted";
      this.notes.push(`disk "${path}" stays for its snapshots (${names}), and ${fate}`);
    }
    this.#retain(disk, isDeleted);
  }

  #move(disk: Disk, successor: Disk, isDeleted: boolean): void {
    const { path } = disk;
    const hasLayers = layersOver(this.#request.xml, path).length > 0;
    if (hasLayers && diskRef(successor.path).inFilePool && isWritten(successor)) {
      this.#copy(path, successor.path, !isDeleted);
      if (!isDeleted) this.#retain(disk, false);
      return;
    }
    const names = this.#namesWith(path);
    if (names && !this.#request.mayDrop) {
      this.#refuse(
        msg`disk "${path}" has snapshots that cannot move to "${mention.path(successor.path)}": ${
          safe(names)
        }; --drop-snapshots deletes them once the disk has moved`,
      );
    }
    // Each deletion changes the parents of the others.
    for (let [next] = snapshotsWith(this.tree, path); next; [next] = snapshotsWith(this.tree, path)) {
      this.tree = trees.deleted(this.tree, next);
    }
    if (names) this.notes.push(`the snapshots that cannot move with disk "${path}" are deleted: ${names}`);
    this.#retain(disk, isDeleted);
  }

  /** @param keepsOriginal whether its layers stay in the tree, to be merged */
  #copy(from: string, to: string, keepsOriginal: boolean): void {
    const original = this.tree.disks[from];
    const { tree, files } = copiedTree(this.tree, from, to, newLayerId);
    this.copies.push({ from, to, files });
    this.obsolete.push(
      ...this.#become(
        keepsOriginal && original ? { ...tree, disks: { ...tree.disks, [from]: original } } : tree,
      ),
    );
  }

  #abandon(path: string, isDeleted: boolean): void {
    const files = this.#become(trees.withoutDisks(this.tree, [path]));
    if (isDeleted) this.obsolete.push(...files);
    this.notes.push(`the snapshots of disk "${path}" are given up`);
  }

  /** Returns the files that the new tree lacks. */
  #become(tree: trees.SnapshotTree): readonly string[] {
    const lost = new Set(trees.filesOf(this.tree)).difference(new Set(trees.filesOf(tree)));
    this.tree = tree;
    return [...lost];
  }

  #retain({ path, id = "", man, prov }: Disk, isDeleted: boolean, at: string = path): void {
    const image = declaredChain(this.#request.xml, path).map(({ file }) => file).find(isImageFile);
    const disk: trees.RetainedDisk = { id, man, prov, image, isDeleted, entry: crypto.randomUUID() };
    this.tree = { ...this.tree, retained: { ...this.tree.retained, [at]: disk } };
  }

  #namesWith(path: string): string {
    return snapshotsWith(this.tree, path).map(({ name }) => name).map(quoteIfNeeded).join(", ");
  }

  #refuse(message: MessageLike): void {
    requireNone(
      [{ code: "conflict", ...fieldIssue("vmdef.disks", message) }],
      msg`change VM "${this.#request.old.name}"`,
    );
  }
}

/** Whether a disk without overlays still has layers that are to be removed. */
function hasLitter(xml: string, path: string): boolean {
  return mayBeUnfinished(xml) && readTree(xml).disks[path]?.top === "";
}
