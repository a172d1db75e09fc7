// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import { type Range, splitRange } from "../../../../model/storage/disk_ranges.ts";
import { CLUSTER_BYTES } from "../../schema/vault_protocol.ts";

export interface Cluster extends Range {
  readonly data: Uint8Array;
}

/** Cuts ranges into clusters, the same way on both sides. @param bytes of one range after the other */
export function* clustersOf(ranges: readonly Range[], bytes: Uint8Array): Generator<Cluster> {
  let at = 0;
  for (const range of ranges) {
    for (const cluster of splitRange(range, CLUSTER_BYTES)) {
      yield { ...cluster, data: bytes.subarray(at, at += cluster.length) };
    }
  }
}

export function digestOf({ data }: Cluster): Uint8Array {
  return createHash("sha256").update(data).digest();
}
