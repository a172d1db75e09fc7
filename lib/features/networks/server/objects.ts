// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "../../../wire/zod.ts";
import {
  type AddressSet,
  AddressSetSchema,
  FirewallSchema,
  type Forward,
  ForwardSchema,
  GroupName,
  type Network,
  NetworkSchema,
} from "../schema/networks.ts";
import { BY_NAME, type ObjectKind } from "../../../registry/cluster_objects.ts";
import { GROUP_NAME_RULE } from "../../../model/network.ts";

export const NETWORKS: ObjectKind<Network | undefined> = {
  name: "networks",
  called: "the networks",
  schema: NetworkSchema,
  absent: undefined,
  naming: BY_NAME,
  isPolled: true,
};

/** The name of an empty group that 0.4 to 0.7 store beside the real ones. It means nothing. */
export const UPGRADE_MARKER = "_upgrade-needed";

const StoredGroupSchema = FirewallSchema.extend({
  name: z.string().refine(
    (name) => name === UPGRADE_MARKER || GroupName.safeParse(name).success,
    GROUP_NAME_RULE,
  ),
  all_rules: FirewallSchema.shape.rules.optional().describe(
    "What is allowed, if a release up to 0.7 has stored only a part of that in `rules`",
  ),
});
export type StoredGroup = z.DataOf<typeof StoredGroupSchema>;

export const FIREWALLS: ObjectKind<StoredGroup | undefined> = {
  name: "firewalls",
  called: "the firewall groups",
  schema: StoredGroupSchema,
  absent: undefined,
  naming: BY_NAME,
  isPolled: true,
};

export const ADDRESS_SETS: ObjectKind<AddressSet | undefined> = {
  name: "address-sets",
  called: "the address sets",
  schema: AddressSetSchema,
  absent: undefined,
  naming: BY_NAME,
  isPolled: true,
};

export const FORWARDS: ObjectKind<Forward | undefined> = {
  name: "port-forwards",
  called: "the port forwards",
  schema: ForwardSchema,
  absent: undefined,
  naming: BY_NAME,
  isPolled: true,
};
