// SPDX-License-Identifier: GPL-2.0-or-later
import { OFF } from "../../model/cluster/desired_state.ts";
import { PREVIOUS_VERSION } from "../../model/cluster/previous_release.ts";
import type { Dependency, Finder } from "../../setup/uninstall/dependency.ts";

const protectedVms: Finder = async (host) =>
  host.ownVms((await host.get("GET /ha")).vms.map(({ uuid }) => uuid));

const unleasedGuests: Finder = async (host) =>
  (await host.get("GET /ha")).noleases === undefined
    ? await host.vmsWhere(({ guard, runstate }) => guard === "records" && !OFF.includes(runstate))
    : [];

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
  {
    matters: PREVIOUS_VERSION,
    capabilities: ["optional_leases"],
    kind: "warning",
    what: "Running guests without a lease, in a cluster with leases",
    effect: "That version takes them over without looking at their file locks, and cannot give them HA.",
    todo: "Restart them after the downgrade, which gives them a lease.",
    find: unleasedGuests,
  },
];
