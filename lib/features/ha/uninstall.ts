// SPDX-License-Identifier: GPL-2.0-or-later
import { PREVIOUS_VERSION } from "../../model/cluster/previous_release.ts";
import type { Dependency, Finder } from "../../setup/uninstall/dependency.ts";

const protectedVms: Finder = async (host) =>
  host.ownVms((await host.get("GET /ha")).vms.map(({ uuid }) => uuid));

export const HA_DEPENDENCIES: readonly Dependency[] = [
  {
    matters: "libvirt",
    kind: "obstacle",
    what: "VMs with HA",
    effect: "Other hosts would take this one for failed, fence it, and start a second copy.",
    todo: "Run `virtx ha disable`.",
    find: protectedVms,
  },
  {
    matters: PREVIOUS_VERSION,
    capabilities: ["holds"],
    kind: "warning",
    what: "VMs with HA",
    effect: "A long outage of /vms ends the leased guests of all hosts again.",
    find: protectedVms,
  },
];
