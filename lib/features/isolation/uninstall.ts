// SPDX-License-Identifier: GPL-2.0-or-later
import type { Dependency, Finder } from "../../setup/uninstall/dependency.ts";

const isolatedVms: Finder = (host) => host.vmsWithProblem("vm_isolated", "vm_isolation_broken");

export const ISOLATION_DEPENDENCIES: readonly Dependency[] = [
  {
    matters: "libvirt",
    kind: "warning",
    what: "Isolated VMs",
    effect: "Nothing keeps their NICs disconnected.",
    todo: "Stop them.",
    find: isolatedVms,
  },
];
