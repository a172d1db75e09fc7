// SPDX-License-Identifier: GPL-2.0-or-later
import type { Files } from "../../posix/files.ts";
import { inspectImage, toMiB } from "../image.ts";
import { Qcow2Reader } from "../qcow2_reader.ts";
import type { Manifest } from "./backup_manifest.ts";

type Sizes = Pick<Manifest["disks"][number], "length" | "physical" | "dataMiB">;

/** What a manifest records of a finished image. */
export async function measureBackupImage(files: Files, file: string): Promise<Sizes> {
  const { physicalMiB } = await inspectImage(files, file, "qcow2", () => true);
  const sizes = { length: (await files.lstat(file))?.size ?? 0, physical: physicalMiB };
  const reader = await Qcow2Reader.open(files, file);
  if (!reader.isZstd) return sizes;
  let clusters = 0;
  for (const table of reader.tableIndexes) {
    clusters += (await reader.entries(table)).filter((entry) => entry !== 0n && reader.locate(entry)).length;
  }
  return { ...sizes, dataMiB: toMiB(clusters * reader.clusterBytes) };
}
