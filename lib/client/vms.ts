// SPDX-License-Identifier: GPL-2.0-or-later
import { HostState, Runstate } from "../model/enums.ts";
import type { PendingChange } from "../model/live_edit.ts";
import { normaliseVmdef } from "../model/normalise.ts";
import type { CustomField, Vmdef, Vmstats } from "../model/vm.ts";
import type { Fields } from "../std/fields.ts";
import { fieldsOf, oneOf } from "./fields.ts";

/** A VM in VmList and in events. */
export interface VmItem {
  readonly uuid: string;
  readonly name: string;
  /** UUID of its host. */
  readonly host: string;
  readonly runstate: Runstate;
  /** The last known state. While the host is not active, `runstate` is none. */
  readonly lastrunstate: Runstate;
  /** Set if it is off with a managed save image, from which its next start resumes. */
  readonly managedsave?: boolean | undefined;
  /** State of its host. */
  readonly cstate: HostState;
  /** UUIDs of other hosts that have it as well, which is a mistake. */
  readonly otherhosts: readonly string[];
  readonly vlanid: number;
  /**
   * The custom field that the list was filtered by, otherwise the first one, or undefined if the VM has none.
   */
  readonly custom: CustomField | undefined;
  /** When this information is from, UTC milliseconds, or 0 if unknown. */
  readonly ts: number;
  /** When its host last confirmed it, UTC milliseconds, or 0 if unknown. */
  readonly seen: number;
}

/** Reads an item of VmList. */
export function readVmItem(item: Fields): VmItem {
  const fields = item.object("fields");
  const runstate = oneOf(Runstate, fields.number("runstate"));
  const custom = fields.object("custom");
  return {
    uuid: item.text("uuid"),
    name: fields.text("name"),
    host: fields.text("host"),
    runstate,
    lastrunstate: oneOf(Runstate, fields.numberOr("lastrunstate", runstate)),
    cstate: oneOf(HostState, fields.numberOr("cstate", HostState.active)),
    ...fields.raw("managedsave") === true && { managedsave: true },
    otherhosts: fields.textsOr("otherhosts", []),
    vlanid: fields.number("vlanid"),
    custom: custom.text("name") === ""
      ? undefined
      : { name: custom.text("name"), value: custom.text("value") },
    ts: fields.number("ts"),
    seen: fields.numberOr("seen", 0),
  };
}

/** A VM in VmGet. */
export interface VmDetails {
  readonly uuid: string;
  readonly def: Vmdef;
  /** Its name in libvirt if that differs, otherwise empty. */
  readonly libvirtName: string;
  /** The machine type that it starts with. Empty if the host does not tell. */
  readonly machine: string;
  /** What keeps it from running twice: lease, records or lost. Empty if it is not known. */
  readonly guard: string;
  /** Why `def` is only a part of the definition, or empty if it is complete. */
  readonly flaw: string;
  /** What its next start changes, or undefined if its host does not tell. */
  readonly pending: readonly PendingChange[] | undefined;
  readonly runstate: Runstate;
  /** Set if it is off with a managed save image, from which its next start resumes. */
  readonly managedsave?: boolean | undefined;
  /** The reason for the state, or empty. */
  readonly reason: string;
  /** For `io_error`: which disk has failed, or empty, and since when, UTC milliseconds, or 0. */
  readonly why: string;
  readonly since: number;
  /** For `io_error`: what its host does when the storage is in order again, or empty if it does not tell. */
  readonly next: string;
  /** UUID of its host. */
  readonly host: string;
  readonly stats: Vmstats;
  readonly ts: number;
  /** The definition's ETag for If-Match, or undefined if the VM's host runs a version without it. */
  readonly tag: string | undefined;
}

/** Reads the answer of VmGet. */
export function readVm(body: unknown): Omit<VmDetails, "tag"> {
  const vm = fieldsOf(body, "VM");
  const runinfo = vm.object("runinfo");
  vm.object("def").object("osdisk");
  return {
    uuid: vm.text("uuid"),
    // Not checked in detail: a server with definitions of another shape would refuse ours as well.
    def: normaliseVmdef(vm.raw("def") as Vmdef),
    machine: vm.textOr("machine", ""),
    libvirtName: vm.textOr("libvirtname", ""),
    ...vm.raw("managedsave") === true && { managedsave: true },
    guard: vm.textOr("guard", ""),
    flaw: vm.textOr("flaw", ""),
    pending: vm.raw("pending") === undefined
      ? undefined
      : vm.list("pending").map((change) => ({ field: change.text("field"), what: change.text("what") })),
    runstate: oneOf(Runstate, runinfo.number("runstate")),
    reason: runinfo.textOr("reason", ""),
    why: runinfo.textOr("why", ""),
    since: runinfo.numberOr("since", 0),
    next: runinfo.textOr("next", ""),
    host: runinfo.text("host"),
    stats: readStats(vm.object("stats")),
    ts: vm.number("ts"),
  };
}

function readStats(stats: Fields): Vmstats {
  const operations = stats.object("oplog").raw("items");
  return {
    cpu_utilization: stats.number("cpu_utilization"),
    mhz_used: stats.number("mhz_used"),
    memory_capacity: stats.number("memory_capacity"),
    memory_used: stats.number("memory_used"),
    disk_capacity: stats.number("disk_capacity"),
    disk_allocation: stats.number("disk_allocation"),
    disk_physical: stats.number("disk_physical"),
    net_rx_bw: stats.number("net_rx_bw"),
    net_tx_bw: stats.number("net_tx_bw"),
    oplog: { items: Array.isArray(operations) ? operations : [] },
  };
}

/**
 * A function that returns the name of a VM by its UUID, or the beginning of the UUID if the VM is unknown.
 */
export function vmNames({ vms }: { readonly vms: readonly VmItem[] }): (uuid: string) => string {
  const names = new Map(vms.map(({ uuid, name }) => [uuid, name]));
  return (uuid) => names.get(uuid) ?? `${uuid.slice(0, 8)}…`;
}
