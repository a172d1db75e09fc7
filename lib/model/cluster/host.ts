// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cpuarch, HostResources } from "../api.gen.ts";
import type { HostState } from "../enums.ts";
import type { Cpudef } from "../vm.ts";

/** The properties of a host. They change only with a reboot. */
export interface Hostdef {
  readonly name: string;
  readonly cpuarch: Cpuarch;
  readonly cpudef: Omit<Cpudef, "online">;
  /** Hz, or 0 if unknown. */
  readonly tscfreq: number;
  /** Firmware version and its date, mm/dd/yyyy. */
  readonly sysinfo: { readonly version: string; readonly date: string };
  /** ID and VERSION_ID of os-release(5). */
  readonly osid: string;
  readonly osv: string;
}

export type Hostresources = HostResources;

/** A host as GET /hosts/{uuid} returns it. */
export interface Host {
  readonly uuid: string;
  readonly def: Hostdef;
  readonly cstate: HostState;
  /** The host's sanlock id, 1–2000, or 0 if it has none. */
  readonly lockid: number;
  readonly resources: Hostresources;
  readonly ts: number;
}
