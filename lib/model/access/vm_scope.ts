// SPDX-License-Identifier: GPL-2.0-or-later
import type { CustomField } from "../vm.ts";

/** The VMs that somebody may change. A VM has to match each field that is set. */
export interface VmScope {
  /** A name, in which `*` stands for anything. */
  readonly name?: string | undefined;
  readonly custom?: CustomField | undefined;
  /** UUIDs of the hosts that have the VMs. Other hosts are hidden from that user. */
  readonly hosts?: readonly string[] | undefined;
  /** The limits for all of these VMs together. */
  readonly limits?: VmAmounts | undefined;
  /** Whether all other VMs are hidden from that user. */
  readonly private?: boolean | undefined;
  /** What its VMs may be connected to; see network_grant.ts. Without it, every bridge is allowed. */
  readonly networks?: readonly string[] | undefined;
  /** The firewall groups that its NICs may name. See grantedFirewalls for the default. */
  readonly firewalls?: readonly string[] | undefined;
  /** Whether it may read single files in its backups. */
  readonly file_restore?: boolean | undefined;
}

/** Amounts of what VMs have. */
export type VmAmounts = { readonly [What in "vms" | "vcpus" | "memory" | "disk"]?: number | undefined };

/** The fields of a VM, or of a new definition, that are compared with a scope. */
export interface Scoped {
  readonly name: string;
  readonly custom: readonly CustomField[];
  /** Undefined if the host was checked already. */
  readonly host?: string | undefined;
}

/** Whether a VM, or the definition of a new one, is among those of a scope. */
export function isInScope(vm: Scoped, { name, custom, hosts }: VmScope): boolean {
  const isNamed = name === undefined || matchesPattern(vm.name, name);
  const isThere = hosts === undefined || vm.host === undefined || hosts.includes(vm.host);
  return isNamed && isThere &&
    (custom === undefined ||
      vm.custom.some((field) => field.name === custom.name && field.value === custom.value));
}

/** A scope without its quotas and grants. */
export function selectionOf({ name, custom, hosts, private: isPrivate }: VmScope): VmScope {
  return { name, custom, hosts, private: isPrivate };
}

/** Whether a text matches a pattern in which `*` stands for anything. */
export function matchesPattern(text: string, pattern: string): boolean {
  // No regular expression: lists of 10,000 VMs are filtered by this, and each would compile its own.
  const [first = "", ...rest] = pattern.split("*");
  const last = rest.pop();
  if (last === undefined) return text === first;
  if (!text.startsWith(first)) return false;
  let end = first.length;
  for (const part of rest) {
    const at = text.indexOf(part, end);
    if (at < 0) return false;
    end = at + part.length;
  }
  return text.slice(end).endsWith(last);
}

/** Replaces the given parts of a scope. Limits are replaced one by one. */
export function mergedScope(scope: VmScope | undefined, parts: VmScope): VmScope {
  return { ...scope, ...parts, ...parts.limits && { limits: { ...scope?.limits, ...parts.limits } } };
}
