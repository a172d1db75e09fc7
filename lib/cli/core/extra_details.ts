// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import type { DetailLine } from "../output/details.ts";

export interface ExtraDetails {
  /** Fields for programs. */
  readonly record: Readonly<Record<string, unknown>>;
  /** Lines for people. */
  readonly lines: readonly DetailLine[];
}

/** Reads what a feature adds to `vm get`. */
export type VmDetailSource = (cluster: Cluster, uuid: string, now: number) => Promise<ExtraDetails>;
