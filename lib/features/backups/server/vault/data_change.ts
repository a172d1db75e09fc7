// SPDX-License-Identifier: GPL-2.0-or-later
import { omittedDisks } from "../../../../model/storage/backup.ts";
import { type Range, rangesOutside, splitRange, totalBytes } from "../../../../model/storage/disk_ranges.ts";
import type { Vmdef } from "../../../../model/vm.ts";
import type { StoredBackup } from "../../../../storage/backups/backup_store.ts";
import { diskWithId } from "../../../../storage/backups/pairing.ts";
import { Qcow2Reader } from "../../../../storage/qcow2_reader.ts";
import type { DataChange } from "../../model/vault.ts";
import { CLUSTER_BYTES, type Description, WINDOW_BYTES } from "../../schema/vault_protocol.ts";
import type { VaultSite } from "./site.ts";

type SavedDisk = StoredBackup["manifest"]["disks"][number];

/**
 * For each disk of a new backup, the disk of an earlier one on which it can build. A wrong guess only costs
 * time and space, since the source confirms a pair before it sends changes.
 */
export function pairedDisks(
  disks: Description["disks"],
  base: StoredBackup,
): readonly (SavedDisk | undefined)[] {
  const byId = disks.map(({ id }) => id === undefined ? undefined : diskWithId(base, id));
  return disks.map(({ path, bytes }, index) => {
    const earlier = byId[index] ??
      base.manifest.disks.find((one) => one.path === path && !byId.includes(one));
    return earlier && earlier.bytes <= bytes ? earlier : undefined;
  });
}

/**
 * Measures what a new backup does to the data of its base. It reads the vault's own files, so that neither
 * the source's word nor an interrupted transfer can hide a change.
 * @param files the real paths of the new images
 */
export async function measureChange(
  { store, images }: Pick<VaultSite, "store" | "images">,
  base: StoredBackup,
  { vmdef, disks, files }: Pick<Description, "disks"> & {
    readonly vmdef: Vmdef;
    readonly files: readonly string[];
  },
): Promise<DataChange> {
  const pairs = pairedDisks(disks, base);
  const omitted = omittedDisks({ vmdef, disks });
  const change = { before: 0, erased: 0, overwritten: 0 };
  for (const disk of base.manifest.disks) {
    const file = files[pairs.indexOf(disk)];
    // Retention counts partial backups apart, so they displace no complete one.
    if (file === undefined && omitted.includes(disk.path)) continue;
    const increment = file === undefined ? undefined : await Qcow2Reader.open(store.tree.files, file);
    await using image = await images.open(await store.content(base, disk.path), { access: "read" });
    for (const window of splitRange({ offset: 0, length: disk.bytes }, WINDOW_BYTES)) {
      const data = await image.data(window, CLUSTER_BYTES);
      const runs = await increment?.allocated(window.offset, window.offset + window.length) ??
        [{ ...window, isZero: true }];
      const bytesIn = (ranges: readonly Range[]): number =>
        totalBytes(data) - totalBytes(rangesOutside(data, ranges));
      change.before += totalBytes(data);
      change.erased += bytesIn(runs.filter(({ isZero }) => isZero));
      change.overwritten += bytesIn(runs.filter(({ isZero }) => !isZero));
    }
  }
  return change;
}
