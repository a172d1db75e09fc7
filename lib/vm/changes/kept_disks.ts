// SPDX-License-Identifier: GPL-2.0-or-later
/** What changes and deletions do about disks that outlive their VM. */
import { layersOver } from "../../domain_xml/checks/disk_files.ts";
import { readTree } from "../../domain_xml/copies/snapshots.ts";
import { withKeptSettings } from "../../model/definition/settings.ts";
import { DiskManagement } from "../../model/enums.ts";
import { diskRef } from "../../model/storage/disk_ref.ts";
import { isImageFile } from "../../model/storage/image.ts";
import { snapshotsWith } from "../../model/storage/retained_disks.ts";
import { volumesOf } from "../../model/storage/snapshot_tree.ts";
import { allDisks, type Disk, namedDisks, outlivesVm, ownsStorage, type Vmdef } from "../../model/vm.ts";
import { type MessageLike, msg } from "../../model/message.ts";
import { fieldIssue } from "../../model/error.ts";
import { listed } from "../../std/listed.ts";
import type { HostPaths } from "../../storage/host_paths.ts";
import type { DefinitionObstacle } from "./obstacles.ts";
import { quoteIfNeeded } from "../../std/quote.ts";

/** The rules for `keep`. A request may leave it or the name out, so they apply to its result. */
export async function keepObstacles(
  paths: Pick<HostPaths, "backingFile">,
  request: Vmdef,
  old: Vmdef | undefined,
): Promise<readonly DefinitionObstacle[]> {
  const before = old ? allDisks(old).filter(outlivesVm) : [];
  if (before.length === 0 && !allDisks(request).some(outlivesVm)) return [];
  const isLinked = async ({ path, linked }: Disk): Promise<boolean> =>
    linked || before.every((disk) => disk.path !== path) && diskRef(path).inFilePool &&
      path.endsWith(".qcow2") && isImageFile((await paths.backingFile(path))?.path ?? "");
  const obstacles: DefinitionObstacle[] = [];
  for (const [field, disk] of namedDisks(withKeptSettings(request, old))) {
    if (!outlivesVm(disk)) continue;
    const refuse = (message: MessageLike): void =>
      void obstacles.push({ code: "invalid", ...fieldIssue(`${field}.keep`, message) });
    if (!ownsStorage(disk) || disk.readonly) {
      refuse(msg`is only for a managed, writable disk; others stay anyway`);
    } else if (!disk.label) refuse(msg`needs a name for the disk, by which the next VM finds it`);
    else if (await isLinked(disk)) {
      refuse(msg`is not for a linked disk, whose image could be deleted; [virtx vm move-disk] makes a
        full copy`);
    }
  }
  return obstacles;
}

/**
 * A definition in which the managed disks are those that go with its storage.
 * @param alsoDisks set if the VM leaves for a remote. It lives on there, so no disk waits for a successor
 */
export function asDeleted(def: Vmdef, alsoDisks: readonly string[] | undefined): Vmdef {
  const marked = (disk: Disk): Disk => {
    if (alsoDisks === undefined) return outlivesVm(disk) ? { ...disk, man: DiskManagement.unmanaged } : disk;
    return { ...disk, keep: false, man: alsoDisks.includes(disk.path) ? DiskManagement.managed : disk.man };
  };
  return { ...def, osdisk: marked(def.osdisk), disks: def.disks.map(marked) };
}

/** The disks that another VM can only use once their snapshots are merged, and a list of those. */
export function keptDisksInSnapshots(
  xml: string,
  def: Vmdef,
): { readonly paths: readonly string[]; readonly snapshots?: string } {
  const paths = allDisks(def).filter(outlivesVm).map(({ path }) => path)
    .filter((path) => layersOver(xml, path).length > 0 || volumesOf(readTree(xml)).includes(path));
  const names = new Set(paths.flatMap((path) => snapshotsWith(readTree(xml), path)).map(({ name }) => name));
  if (names.size === 0) return { paths };
  return { paths, snapshots: listed([...names].map(quoteIfNeeded)) };
}
