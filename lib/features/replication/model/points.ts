// SPDX-License-Identifier: GPL-2.0-or-later
/** The points in time of a replica, and the files that hold them. */
import { keptPoints, NO_TRASH, type Trash, withHold } from "./trash.ts";

/** A disk of a replica at one point in time. */
export interface ReplicaDisk {
  /** Identifies the disk within its VM. */
  readonly key: string;
  /** Its path at the source. */
  readonly path: string;
  readonly bytes: number;
  /** The pool that has its files. */
  readonly pool: string;
  /** The names of its qcow2 layers, the base first. No header names another file. */
  readonly files: readonly string[];
  /** The source's checkpoint: the disks are equal wherever its bitmap is clean. Empty if there is none. */
  readonly basis: string;
}

/** The SHA-256 of what a VM has beside its disks. */
export interface StateDigests {
  readonly xml: string;
  readonly uefi?: string | undefined;
  readonly tpm2?: string | undefined;
  readonly tpm12?: string | undefined;
}

export interface Point {
  readonly id: string;
  /** When the source was last known to be like this: UTC milliseconds on the replica's clock. */
  readonly taken: number;
  readonly disks: readonly ReplicaDisk[];
  readonly state: StateDigests;
  /** Whether the replica was found to be wrong while it had this point. A repair makes a new one. */
  readonly isSuspect?: boolean | undefined;
  /** See trash.ts. */
  readonly heldAt?: number | undefined;
}

/** A replica's content. */
export interface History {
  /** The oldest first. Their files never change what they show. */
  readonly points: readonly Point[];
  /** The disks of the next point, while it arrives. */
  readonly incoming?: readonly ReplicaDisk[] | undefined;
}

export function disksOf({ points, incoming = [] }: History): readonly ReplicaDisk[] {
  return [...points.flatMap(({ disks }) => disks), ...incoming];
}

/** Whether the top layer of an incoming disk belongs to no point, and so may be written to. */
export function hasOwnLayer({ points }: History, { files }: ReplicaDisk): boolean {
  const top = files.at(-1);
  return top !== undefined && !disksOf({ points }).some((disk) => disk.files.includes(top));
}

/** Makes the incoming disks the latest point. If nothing has changed, that only gets the new time. */
export function withPoint({ points }: History, point: Point, keep: number, trash: Trash = NO_TRASH): History {
  const latest = points.at(-1);
  const all = latest && contentOf(latest) === contentOf(point)
    ? points.with(-1, { ...point, id: latest.id })
    : [...withHold(points, trash), point];
  return { points: keptPoints(all, keep, trash), incoming: undefined };
}

function contentOf({ disks, state: { xml, uefi, tpm2, tpm12 } }: Point): string {
  return JSON.stringify([disks.map(({ key, path, files }) => [key, path, files]), xml, uefi, tpm2, tpm12]);
}

/**
 * A disk whose top layer can be written into the one below, because no point shows that one by itself any
 * more. Every point reads the same during the merge, so it may be interrupted and repeated.
 */
export function nextMerge(history: History): ReplicaDisk | undefined {
  const disks = disksOf(history);
  const shown = new Set(disks.map(({ files }) => files.at(-1)));
  for (const disk of disksOf({ points: history.points })) {
    const hidden = disk.files.findIndex((file) => !shown.has(file));
    if (hidden >= 0) return { ...disk, files: disk.files.slice(0, hidden + 2) };
  }
}

/** The history after a layer was merged into the one below. */
export function withoutLayer({ points, incoming }: History, layer: string): History {
  const shorten = (disk: ReplicaDisk): ReplicaDisk => ({
    ...disk,
    files: disk.files.filter((file) => file !== layer),
  });
  return {
    points: points.map((point) => ({ ...point, disks: point.disks.map(shorten) })),
    incoming: incoming?.map(shorten),
  };
}
