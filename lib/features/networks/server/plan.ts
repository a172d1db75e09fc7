// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { Mac, NetworkName } from "../../../wire/nics.ts";
import { Address, GroupName, type Network, NetworkSchema, RuleSchema } from "../schema/networks.ts";
import type { DataOf } from "../../../wire/zod.ts";

/** The device group of all that the agent creates. It touches no others, except its guests' taps. */
export const DEVICE_GROUP = "30328";
/** The port that connects a network's bridge to other hosts, and the far end if that is a veth pair. */
export const UPLINK_PREFIX = "vtu.", PEER_PREFIX = "vtp.";
export const VXLAN_PORT = 4_789;
/** IEEE 802's "local experimental" EtherType. */
export const PROBE_TYPE = 0x88b5;

const Index = z.int().min(1).max(65_534);

const PortSchema = z.object({
  network: NetworkName,
  mac: Mac,
  /** The offset of its addresses in the subnets. */
  index: Index.optional(),
  groups: z.array(GroupName),
  /** Whether it has just migrated here, with TCP connections that this host has not seen begin. */
  isNew: z.boolean(),
});
export type Port = DataOf<typeof PortSchema>;

/** All that the agent needs to set up one host. */
export const PlanSchema = z.object({
  self: z.string(),
  /** The address of each host by UUID; null if Serf does not know it now. */
  hosts: z.record(z.string(), Address.nullable()),
  /** Whether hosts and VMs may be missing, as after a restart. */
  isPartial: z.boolean(),
  /** `uplink` is this host's. `names` has the DNS label of each offset. */
  networks: z.array(NetworkSchema.extend({
    names: z.array(z.tuple([Index, z.string().regex(/^[a-z\d-]{1,63}$/)])),
  })),
  groups: z.array(z.object({ name: GroupName, rules: z.array(RuleSchema) })),
  ports: z.array(PortSchema),
});
export type Plan = DataOf<typeof PlanSchema>;

/** What is wrong with each network that does not work, by its name. */
export type NetworkProblems = Readonly<Record<string, string>>;

export const EMPTY_PLAN: Plan = {
  self: "",
  hosts: {},
  isPartial: false,
  networks: [],
  groups: [],
  ports: [],
};

/** A network with the uplink of one host, or undefined if that host is left out. */
export function onHost(network: Network, hostName: string): Network | undefined {
  const { uplinks, driver } = network;
  const uplink = Object.hasOwn(uplinks, hostName) ? uplinks[hostName] ?? "" : network.uplink;
  return uplink || driver === "overlay" ? { ...network, uplink, uplinks: {} } : undefined;
}
