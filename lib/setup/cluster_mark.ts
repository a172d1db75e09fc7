// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { isUuid } from "../model/uuid.ts";
import { VirtxError } from "../model/error.ts";
import { onSharedStorage, readShared } from "./shared_files.ts";

const FORMAT = 1;

const Stored = z.object({
  format: z.int(),
  /** The UUID of the cluster. */
  cluster: z.string().refine(isUuid),
  /** The name and the address of the host that began it. */
  host: z.string(),
  address: z.string(),
});
export type ClusterMark = Omit<z.output<typeof Stored>, "format">;

/**
 * The file on the shared storage that says which cluster uses it. Because of it, two hosts cannot each begin
 * a cluster, and a host without the shared storage cannot join.
 */
export const MARK_PATH = "/vms/.virtxd/cluster.json";

/** Returns undefined if there is none. @throws VirtxError storage if it cannot be understood */
export async function readMark(path: string = MARK_PATH): Promise<ClusterMark | undefined> {
  try {
    const text = await readShared(path);
    return text === undefined ? undefined : Stored.parse(JSON.parse(text));
  } catch (cause) {
    throw new VirtxError("storage", `Cannot read ${path}: remove it if no cluster uses this storage`, {
      cause,
    });
  }
}

/** Removes the mark of a cluster that was given up. @throws VirtxError storage */
export async function releaseStorage(cluster: string): Promise<void> {
  if ((await readMark())?.cluster === cluster) await Deno.remove(MARK_PATH);
}

/**
 * Writes the mark if there is none. Returns the one that is there afterwards: another host may have been
 * faster.
 * @throws VirtxError storage
 */
export async function claimStorage(mark: ClusterMark, path: string = MARK_PATH): Promise<ClusterMark> {
  const text = JSON.stringify({ format: FORMAT, ...mark }) + "\n";
  await onSharedStorage(({ files }) => files.writeOnce(path, new TextEncoder().encode(text), 0o644));
  const found = await readMark(path);
  if (found !== undefined) return found;
  throw new VirtxError("storage", `${path} was removed at the same time: try again`);
}
