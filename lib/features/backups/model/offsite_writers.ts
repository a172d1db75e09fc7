// SPDX-License-Identifier: GPL-2.0-or-later
import type { OffsiteBackup } from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";

type Written = Pick<OffsiteBackup, "cluster" | "host" | "own">;

/** Stands for the writer of snapshots without a cluster's tag. */
const UNKNOWN_WRITER = "unknown";

/** The word by which people name the writer of a snapshot. */
export function writerOf({ cluster }: Pick<Written, "cluster">): string {
  return cluster?.slice(0, 8) || UNKNOWN_WRITER;
}

/** @param writer as {@link writerOf} gives it, or a cluster's whole ID */
export function isWrittenBy(backup: Pick<Written, "cluster">, writer: string): boolean {
  return writer === writerOf(backup) || writer === backup.cluster;
}

/** For a column. */
export function writerText(backup: Written): string {
  return (backup.own ? "this cluster" : writerOf(backup)) + (backup.host ? ` (${backup.host})` : "");
}

/** Such as "3 of cluster 1a2b3c4d, 2 of an unknown writer". */
export function countByWriter(backups: readonly Pick<Written, "cluster">[]): string {
  return Array.from(
    Map.groupBy(backups, writerOf),
    ([writer, { length }]) =>
      `${length} of ${writer === UNKNOWN_WRITER ? "an unknown writer" : `cluster ${writer}`}`,
  ).join(", ");
}

/**
 * The latest of a VM's backups. One that another cluster wrote may be that of a test copy of the VM.
 * @param backups the oldest first
 * @throws VirtxError conflict: none is this cluster's, and several clusters wrote them
 */
export function latestOffsite<B extends Written & Pick<OffsiteBackup, "vmname">>(
  backups: readonly B[],
): B | undefined {
  const own = backups.findLast((one) => one.own);
  if (own || new Set(backups.flatMap(({ cluster }) => cluster || [])).size < 2) return own ?? backups.at(-1);
  const why = `Several clusters have written backups of VM "${backups[0]?.vmname}": ${
    countByWriter(backups)
  }`;
  throw new VirtxError("conflict", `${why}; choose one with --writer`);
}
