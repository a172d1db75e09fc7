// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostState } from "./enums.ts";
import type { Cpudef } from "./vm.ts";

export interface Cpuarch {
  /** libvirt's name for it: x86_64, aarch64. */
  readonly arch: string;
  readonly vendor: string;
}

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

/** One resource, in MiB for memory and hugepages, in MHz for CPU (accounting.md). */
export interface Hostresource {
  readonly total: number;
  readonly used: number;
  readonly free: number;
  readonly usedos: number;
  readonly reservedvms: number;
  readonly usedvms: number;
  readonly availablevms: number;
}

export interface Hostresources {
  readonly memory: Hostresource;
  readonly hp: Hostresource;
  readonly cpu: Hostresource;
}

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
