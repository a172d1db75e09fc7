// SPDX-License-Identifier: GPL-2.0-or-later
import { declaredChain } from "../../domain_xml/checks/disk_files.ts";
import { foreignBasesOf } from "../../domain_xml/foreign_bases.ts";
import { ignoring } from "../../model/error.ts";
import { diskRef } from "../../model/storage/disk_ref.ts";
import { isImageFile } from "../../model/storage/image.ts";
import { type Disk, type FormerPath, isWritten } from "../../model/vm.ts";
import type { ImageReach } from "../../storage/image_reach.ts";

/**
 * The files on which other tools have put overlays, by the disk that each overlay now is. libvirt only writes
 * them into the definition for a snapshot of a running guest, so otherwise the overlay's header tells.
 */
export async function overlaidFiles(
  reach: Pick<ImageReach, "chain">,
  xml: string,
  disks: readonly Disk[],
): Promise<readonly FormerPath[]> {
  const basesOf = async (path: string): Promise<readonly string[]> => {
    const declared = foreignBasesOf(xml, path);
    if (declared.length > 0 || !diskRef(path).inFilePool) return declared;
    // A guest can write any header into a raw file.
    if (declaredChain(xml, path).find(({ file }) => file === path)?.format !== "qcow2") return [];
    const chain = await reach.chain(path, true).catch(ignoring("conflict", "invalid")) ?? [];
    return chain.slice(1).map((file) => file.path).filter((file) => !isImageFile(file));
  };
  const found = await Promise.all(
    disks.filter(isWritten).map(async ({ id = "", path }) =>
      (await basesOf(path)).map((base) => ({ id, path: base }))
    ),
  );
  return found.flat();
}
