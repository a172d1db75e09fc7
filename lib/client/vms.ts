// SPDX-License-Identifier: GPL-2.0-or-later
import type { Vm, VmListFields, VmListItem, Vmruninfo } from "../model/api.gen.ts";
import type { CustomField } from "../model/vm.ts";
import { type Filled, filled } from "./read.ts";

/** A VM in VmList and in events. */
export interface VmItem extends Omit<VmListFields, "custom"> {
  readonly uuid: string;
  readonly otherhosts: readonly string[];
  /** The custom field that the list was filtered by, otherwise the first one, if the VM has any. */
  readonly custom: CustomField | undefined;
}

export function vmItem({ uuid, fields }: VmListItem): VmItem {
  const { custom, otherhosts = [] } = fields;
  return { uuid, ...fields, otherhosts, custom: custom.name === "" ? undefined : custom };
}

const UNREPORTED = {
  libvirtname: "",
  machine: "",
  guard: "",
  flaw: "",
  reason: "",
  why: "",
  since: 0,
  next: "",
};

/** A VM in VmGet. */
export type VmDetails = Filled<Omit<Vm, "runinfo"> & Vmruninfo, typeof UNREPORTED> & {
  /** The definition's ETag for If-Match, or undefined if the VM's host runs a version without it. */
  readonly tag: string | undefined;
};

export function vmDetails({ runinfo, ...vm }: Vm, tag: string | undefined): VmDetails {
  return filled({ ...vm, ...runinfo, tag }, UNREPORTED);
}

/**
 * A function that returns the name of a VM by its UUID, or the beginning of the UUID if the VM is unknown.
 */
export function vmNames({ vms }: { readonly vms: readonly VmItem[] }): (uuid: string) => string {
  const names = new Map(vms.map(({ uuid, name }) => [uuid, name]));
  return (uuid) => names.get(uuid) ?? `${uuid.slice(0, 8)}…`;
}

/** Names the VM of an operation. One that is gone has the name that the operation has recorded. */
export function operationVmNames(
  { vms }: { readonly vms: readonly VmItem[] },
): (operation: { readonly vm: string; readonly vmname?: string | undefined }) => string {
  const names = new Map(vms.map(({ uuid, name }) => [uuid, name]));
  return ({ vm, vmname }) => names.get(vm) ?? vmname ?? `${vm.slice(0, 8)}…`;
}
