// SPDX-License-Identifier: GPL-2.0-or-later
/** What backup jobs and snapshot jobs have in common. Times are UTC milliseconds. */
import type { Runstate } from "../enums.ts";
import type { Calendar } from "./calendar.ts";
import type { Keep } from "./retention.ts";

/** Filters as in VmList. Without any, it selects all VMs. */
export interface JobSelector {
  readonly name?: string | undefined;
  readonly host?: string | undefined;
  readonly runstate?: Runstate | undefined;
  readonly lastrunstate?: Runstate | undefined;
  readonly vlanid?: number | undefined;
  readonly custom?: { readonly name: string; readonly value: string } | undefined;
}

export interface ScheduledJob extends Calendar {
  readonly name: string;
  readonly selector: JobSelector;
  /** If there are any, no VMs but those with these UUIDs. */
  readonly only?: readonly string[] | undefined;
  readonly exclude: readonly string[];
  readonly keep: Keep;
  readonly enabled: boolean;
  /** When its schedule took effect. */
  readonly since: number;
  /** When an extra run was last requested. */
  readonly requested: number;
}
