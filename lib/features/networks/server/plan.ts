// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { Mac, NetworkName } from "../../../wire/nics.ts";
import {
  Address,
  Cidr,
  DenyRuleSchema,
  ForwardSchema,
  GroupName,
  type Network,
  NetworkSchema,
  Ports,
  RuleSchema,
} from "../schema/networks.ts";
import type { DataOf } from "../../../wire/zod.ts";
import { LogEntrySchema } from "../schema/reports.ts";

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
  extraIndexes: z.array(Index).optional(),
  groups: z.array(GroupName),
  /** Why it has each group, for display. */
  origins: z.record(z.string(), z.string()).optional(),
  vm: z.string().optional(),
  /** Whether it has just migrated here, with TCP connections that this host has not seen begin. */
  isNew: z.boolean(),
});
export type Port = DataOf<typeof PortSchema>;

/** The offsets of all its addresses. */
export function indexesOf({ index, extraIndexes = [] }: Port): readonly number[] {
  return index === undefined ? [] : [index, ...extraIndexes];
}

/** One port or range of a forward. */
const PlannedForwardSchema = ForwardSchema.extend({ ports: Ports, index: Index });
export type PlannedForward = DataOf<typeof PlannedForwardSchema>;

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
    /** The offsets and MAC addresses of the guests that this host routes to, wherever they run. */
    published: z.array(z.tuple([Index, Mac])).optional(),
  })),
  groups: z.array(
    z.object({ name: GroupName, rules: z.array(RuleSchema), deny: z.array(DenyRuleSchema).optional() }),
  ),
  ports: z.array(PortSchema),
  /** The addresses of the rules' named peers. A peer that this host cannot resolve is missing. */
  peers: z.record(z.string(), z.array(Cidr)).optional(),
  /** The addresses of VMs whose tags are unknown for now. They stay with the peers that they were in. */
  undecided: z.array(Address).optional(),
  /** Only a plan that 0.3 has stored lacks them. */
  forwards: z.array(PlannedForwardSchema).optional(),
  /**
   * The agent adds the forwards of earlier plans, oldest first, to recognise their connections. A recent one
   * has the UTC milliseconds until which its guest cannot send from its port.
   */
  retired: z.array(PlannedForwardSchema.extend({ closedUntil: z.number().optional() })).optional(),
});
export type Plan = DataOf<typeof PlanSchema>;

/** What is wrong with each network that does not work, by its name. */
export type NetworkProblems = Readonly<Record<string, string>>;

/** The header with the {@link AgentNotes} in each answer to a plan. */
export const NOTES_HEADER = "virtxd-notes";

export interface AgentNotes {
  /** Why open connections do not follow the plan, or empty. */
  readonly staleConnections: string;
  /** The nftables tables of a host firewall that drops our traffic. */
  readonly blockers: readonly string[];
  /** Whether they also see bridged packets, through br_netfilter. */
  readonly blocksBridges: boolean;
  /** Why it is unknown whether there are such tables. */
  readonly unreadable?: string | undefined;
  /** The last drift that was repaired, at UTC milliseconds. */
  readonly repaired?: { readonly at: number; readonly what: string } | undefined;
}

/** What an agent has in force for one VM or group. */
export const EnforcedSchema = z.object({
  plan: PlanSchema,
  /** Packets, by the names of counterOf and dropCounterOf. */
  counters: z.record(z.string(), z.number()),
  log: z.array(LogEntrySchema),
  /** The host's own. */
  routes: z.array(z.string()),
  addresses: z.array(z.string()),
  /** Whether outbound rules see a forward's target, instead of the address that the guest connects to. */
  translatesFirst: z.boolean(),
});
export type Enforced = DataOf<typeof EnforcedSchema>;

/** The networks that carry traffic on this host. The others need neither rules nor forwarding. */
export function activeNetworks({ networks, ports }: Plan): Plan["networks"] {
  const used = new Set(ports.map(({ network }) => network));
  return networks.filter(({ name, published }) => used.has(name) || published?.length);
}

export const EMPTY_PLAN: Plan = {
  self: "",
  hosts: {},
  isPartial: false,
  networks: [],
  groups: [],
  ports: [],
  forwards: [],
};

/** A network with the uplink of one host, or undefined if that host is left out. */
export function onHost(network: Network, hostName: string): Network | undefined {
  const { uplinks, driver } = network;
  const uplink = Object.hasOwn(uplinks, hostName) ? uplinks[hostName] ?? "" : network.uplink;
  return uplink || driver === "overlay" ? { ...network, uplink, uplinks: {} } : undefined;
}
