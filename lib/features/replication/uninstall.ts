// SPDX-License-Identifier: GPL-2.0-or-later
import { type Dependency, type Finder, namesOf } from "../../setup/uninstall/dependency.ts";
import { FIRST_SWITCHOVER_CAPABILITY } from "./model/settings.ts";
import { CHECKED_VISITS_CAPABILITY } from "./model/sharing.ts";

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
    find: replicas(({ role }) => role === "replica"),
  },
  {
    matters: "0.6.0",
    kind: "warning",
    what: "Remotes that share logins",
    capabilities: [CHECKED_VISITS_CAPABILITY],
    effect: "A visit no longer ends with its login at home, and a visitor can create credentials.",
    todo: "Run `virtx remote update NAME --share none`.",
    find: (host) => host.ifSecured("GET /remotes", (remotes) => namesOf(remotes, ({ share }) => share)),
  },
  {
    matters: "0.6.0",
    kind: "warning",
    what: "Remotes",
    capabilities: [FIRST_SWITCHOVER_CAPABILITY],
    effect: "They can only move a VM here once they have replicated it.",
    find: (host) => host.ifSecured("GET /remotes", namesOf),
  },
  {
    matters: "0.5.0",
    kind: "warning",
    what: "Remotes with a trash",
    effect: "0.5.0 does not keep what their source deletes or overwrites.",
    find: (host) =>
      host.ifSecured("GET /remotes", (remotes) => namesOf(remotes, ({ trashdays }) => trashdays)),
  },
  {
    matters: "0.4.0",
    kind: "warning",
    what: "VMs that are at a remote",
    effect: "0.4.0 does not reserve their UUIDs, names and addresses.",
    todo: "Do not restore or create them through this host.",
    find: async (host) => namesOf(await host.get("GET /remote-vms")),
  },
  {
    matters: "0.3.0",
    kind: "obstacle",
    what: "Replications",
    effect: "0.3.0 could start a VM whose replica was promoted.",
    todo: "End them with `virtx replica delete`.",
    find: replicas(),
  },
];

function replicas(matches?: (replica: { readonly role: string }) => boolean): Finder {
  return (host) => host.ifSecured("GET /replicas", (list) => namesOf(list, matches));
}
