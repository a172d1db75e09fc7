// SPDX-License-Identifier: GPL-2.0-or-later
import type { HaEvent, OwnerPolicy } from "../../model/cluster/ha.ts";

/** Who may use a managed network. */
export interface NetworkPermissions {
  /** Undefined if there is no such network. `users` are patterns for the names of tokens and groups. */
  permissionsOf(
    network: string,
  ): Promise<{ readonly users: readonly string[]; allowsAddress(address: string): boolean } | undefined>;
}

/** What the core's routes ask of features. */
export interface ApiPorts {
  networks?: NetworkPermissions;
  /** A VM's HA policy, which its export carries. */
  haPolicyOf?: (vm: string) => Promise<OwnerPolicy | undefined>;
  /** Calls the watcher whenever a host or VM changes its HA state, until disposed. */
  watchHa?: (watcher: (event: HaEvent) => void) => Disposable;
}
