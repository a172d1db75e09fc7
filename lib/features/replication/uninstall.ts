// SPDX-License-Identifier: GPL-2.0-or-later
import { type Dependency, namesOf } from "../../setup/uninstall/dependency.ts";

export const REPLICATION_DEPENDENCIES: readonly Dependency[] = [
  {
    matters: "libvirt",
    kind: "obstacle",
    what: "Replicated VMs",
    effect: "Nothing keeps them from starting while their replica is promoted. Their bitmaps would stay.",
    todo: "End their replication with `virtx replica delete`.",
    find: (host) =>
      host.ifSecured("GET /replicas", ({ items }) => host.ownVms(items.map(({ uuid }) => uuid))),
  },
  {
    matters: "libvirt",
    kind: "warning",
    what: "Replicas of other sites' VMs",
    effect: "Only virtxd can update or promote them.",
    find: (host) =>
      host.ifSecured("GET /replicas", (list) => namesOf(list, ({ role }) => role === "replica")),
  },
];
