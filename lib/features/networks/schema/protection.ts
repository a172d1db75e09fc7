// SPDX-License-Identifier: GPL-2.0-or-later
/** What protects a VM's NICs, in a form that another cluster can compare with its own. */
import { Subnet } from "../../../model/definition/subnet.ts";
import { Mac, NetworkName } from "../../../wire/nics.ts";
import * as z from "../../../wire/zod.ts";
import { DenyRuleSchema, GroupName, NetworkSettingsSchema, RuleSchema } from "./networks.ts";

const Peer = z.string().max(600);

const FilterRule = RuleSchema.pick({ protocol: true, ports: true }).extend({
  action: DenyRuleSchema.shape.action.optional(),
  /** A subnet, or KIND:NAME for guests, whose addresses differ between clusters. Undefined means all. */
  peers: z.array(Peer.refine((peer) => /^(network|group|set|tag):/.test(peer) || Subnet.parse(peer)))
    .optional(),
});
export type FilterRule = z.DataOf<typeof FilterRule>;

/** One direction of a NIC. Rules with an action outrank the others. */
const Filter = z.object({ rules: z.array(FilterRule), otherwise: z.enum(["allow", "drop"]) });
export type Filter = z.DataOf<typeof Filter>;

const NicProtection = z.object({
  mac: Mac,
  network: NetworkSettingsSchema.pick({ driver: true, guard: true, nat: true, routed: true, reach: true })
    .extend({ name: NetworkName }),
  groups: z.array(GroupName),
  /** Only their digest if they are too large to be sent. */
  filters: z.object({ in: Filter, out: Filter }).or(z.string()),
});
export type NicProtection = z.DataOf<typeof NicProtection>;

export const ProtectionSchema = z.array(NicProtection).max(1_024);
