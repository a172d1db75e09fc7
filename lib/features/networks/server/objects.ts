// SPDX-License-Identifier: GPL-2.0-or-later
import { type Firewall, FirewallSchema, type Network, NetworkSchema } from "../schema/networks.ts";
import { BY_NAME, type ClusterObjects, type ObjectKind } from "../../../registry/cluster_objects.ts";

export const NETWORKS: ObjectKind<Network | undefined> = {
  name: "networks",
  called: "the networks",
  schema: NetworkSchema,
  absent: undefined,
  naming: BY_NAME,
  isPolled: true,
};

export const FIREWALLS: ObjectKind<Firewall | undefined> = {
  name: "firewalls",
  called: "the firewall groups",
  schema: FirewallSchema,
  absent: undefined,
  naming: BY_NAME,
  isPolled: true,
};

export type NetworkObjects = {
  readonly networks: ClusterObjects<Network | undefined>;
  readonly firewalls: ClusterObjects<Firewall | undefined>;
};
