// SPDX-License-Identifier: GPL-2.0-or-later
import type { Hostresource } from "../../lib/model/api.gen.ts";
import { NO_RULES, type PlacementRules } from "../../lib/model/placement_rules.ts";
import type { PlacementHost, PlacementVm } from "../../lib/placement/facts.ts";

/** A resource of which VMs have reserved this much. */
export function resource(total: number, reservedvms = 0): Hostresource {
  const availablevms = total - reservedvms;
  return { total, used: 0, free: total, usedos: 0, reservedvms, usedvms: 0, availablevms };
}

/** A host whose UUID is its name. */
export function host(
  name: string,
  totalMiB = 8_000,
  reservedMiB = 0,
  part: Partial<PlacementHost> = {},
): PlacementHost {
  const resources = { memory: resource(totalMiB, reservedMiB), hp: resource(0), cpu: resource(0) };
  return { uuid: name, name, arch: "x86_64", cpus: 8, resources, ...part };
}

/** A host with a memory budget, and without any free memory: it is all cache. */
export function agedHost(name: string, headroom: number, dormant: number = 0): PlacementHost {
  const { resources, ...rest } = host(name, 8_000, 8_000 + dormant);
  const memorybudget = { capacity: 8_000, reserve: 0, headroom, dormant, available: Math.max(0, headroom) };
  return { ...rest, resources: { ...resources, memorybudget } };
}

/** A VM whose UUID is its name. */
export function vm(
  name: string,
  memoryMiB = 1_000,
  rules?: Partial<PlacementRules>,
  part: Partial<PlacementVm> = {},
): PlacementVm {
  const all = rules ? { ...NO_RULES, ...rules } : NO_RULES;
  return { uuid: name, name, host: "", rules: all, memoryMiB, hugepages: false, vcpus: 1, ...part };
}

/** For a host that takes no VMs. */
export const CLOSED = { closed: { code: "inactive", message: "it is dead" } };
