// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostState, Runstate } from "../../model/enums.ts";
import type { Cpuarch } from "../../model/host.ts";
import type { HostCondition } from "../../model/host_condition.ts";
import type { Role } from "../../model/principal.ts";
import type { Cpudef, CustomField } from "../../model/vm.ts";
import type { VmScope } from "../../model/vm_scope.ts";
import type { OperationListJson, TrackedOperationJson } from "../../wire/operations.ts";

/** An item of VmList with its fields. */
export interface VmRow {
  readonly uuid: string;
  readonly name: string;
  readonly host: string;
  readonly runstate: Runstate;
  readonly lastrunstate: Runstate;
  readonly vlanid: number;
  readonly vcpus: number;
  readonly memory?: number;
  readonly managedsave?: boolean;
  readonly customs: readonly CustomField[];
  readonly otherhosts?: readonly string[];
}

/** An item of HostList with its fields. */
export interface HostRow {
  readonly uuid: string;
  readonly name: string;
  readonly cstate: HostState;
  readonly conditions: readonly HostCondition[];
  readonly gone?: boolean;
  readonly cpuarch: Cpuarch;
  readonly cpudef: Cpudef;
  readonly memorytotal: number;
  readonly memoryavailable: number;
  readonly hptotal: number;
  readonly hpavailable: number;
  readonly osid: string;
  readonly osv: string;
  readonly version?: string;
  readonly runs?: string;
  readonly seen: number;
}

export type Operation = TrackedOperationJson;

/** The connection to the host that has served the page. */
export interface Link {
  readonly state: "connecting" | "live" | "lost" | "signed-out";
  /** When the host was last heard before the connection was lost, by the browser's clock. */
  readonly lostAt?: number;
  readonly user?: { readonly name: string; readonly role: Role; readonly scope?: VmScope };
  /** Whether everybody may do everything. */
  readonly isInsecure?: boolean;
  /** Why the host itself does not trust what it tells, in sentences. */
  readonly doubts?: readonly string[];
  /** How far the host's clock is ahead of the browser's, in milliseconds. */
  readonly skewMs?: number;
  /** The hosts whose operations are missing. Undefined until the operations have been read. */
  readonly missing?: OperationListJson["missing"];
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
