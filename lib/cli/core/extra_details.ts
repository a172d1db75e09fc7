// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import type { TellUnknown } from "../../client/optional.ts";
import type { DetailLine, DetailSection } from "../output/details.ts";
import type { Printer } from "../output/printer.ts";

export interface ExtraDetails {
  /** Fields for programs. */
  readonly record: Readonly<Record<string, unknown>>;
  /** Lines for people. */
  readonly lines: readonly DetailLine[];
}

export interface ExtraHostDetails extends ExtraDetails {
  readonly sections: readonly DetailSection[];
}

/** Reads what a feature adds to `host get`. */
export type HostDetailSource = (
  cluster: Cluster,
  uuid: string,
  output: { readonly printer: Printer; readonly now: number; readonly tell: TellUnknown },
) => Promise<ExtraHostDetails>;

/** Reads what a feature adds to `vm get`. */
export type VmDetailSource = (cluster: Cluster, uuid: string, now: number) => Promise<ExtraDetails>;
