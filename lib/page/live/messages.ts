// SPDX-License-Identifier: GPL-2.0-or-later
import type {
  HostListFields,
  OperationList,
  TrackedOperation,
  VmListFields,
  Whoami,
} from "../../model/api.gen.ts";
import type { CustomField } from "../../model/vm.ts";

/** An item of VmList with its fields. */
export interface VmRow extends Omit<VmListFields, "custom" | "ts" | "cstate" | "seen"> {
  readonly uuid: string;
  readonly customs: readonly CustomField[];
}

/** An item of HostList with its fields. */
export interface HostRow extends HostListFields {
  readonly uuid: string;
}

export type Operation = TrackedOperation;

/** The connection to the host that has served the page. */
export interface Link {
  readonly state: "connecting" | "live" | "lost" | "signed-out";
  /** When the host was last heard before the connection was lost, by the browser's clock. */
  readonly lostAt?: number;
  readonly user?: Whoami;
  /** Whether everybody may do everything. */
  readonly isInsecure?: boolean;
  /** Why the host itself does not trust what it tells, in sentences. */
  readonly doubts?: readonly string[];
  /** How far the host's clock is ahead of the browser's, in milliseconds. */
  readonly skewMs?: number;
  /** The hosts whose operations are missing. Undefined until the operations have been read. */
  readonly missing?: OperationList["missing"];
}

/** Entries by their ids. Undefined stands for one that is gone. */
export type Changes<T> = Map<string, T | undefined>;

/** What the worker tells the tabs. */
export interface News {
  readonly link: Link;
  /** Whether it replaces all that the tab knows. */
  readonly isWhole: boolean;
  readonly vms: Changes<VmRow>;
  readonly hosts: Changes<HostRow>;
  readonly operations: Changes<Operation>;
}

/** What a tab tells the worker: that the session has changed, or that the tab is closed. */
export type TabMessage = "reconnect" | "leave";
