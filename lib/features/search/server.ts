// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Search: finds VMs and other objects by anything that people remember of them.
 *
 * The inventory has the names and tags of all VMs. Notes, addresses and networks are only known to a VM's
 * host, which searches them (server/host_search.ts). All other objects come from their own lists, requested
 * in the user's name, so roles and scopes apply as they do there (server/objects.ts).
 */
import type { ServerFeature } from "../../daemon/feature.ts";
import { addSearchOperations } from "./routes/search.ts";
import { HostSearch } from "./server/host_search.ts";

export const searchFeature: ServerFeature<HostSearch> = {
  open: ({ core }) => new HostSearch(core.monitor),
  addRoutes: addSearchOperations,
};
