// SPDX-License-Identifier: GPL-2.0-or-later
import type { FeatureTabs } from "../../../page/parts/feature.ts";
import { ADD_FIREWALL, Firewalls } from "./firewalls.tsx";
import { ADD_NETWORK, Networks } from "./networks.tsx";
import { ADD_ADDRESS_SET, AddressSets } from "./address_sets.tsx";
import { EXPLAIN } from "./explain.tsx";
import { ADD_FORWARD, Forwards } from "./forwards.tsx";
import { FirewallTile, VmFirewall } from "./in_force.tsx";
import { REMEDIES } from "./remedies.ts";
import { STEPS } from "./first_steps.ts";

export const TABS: FeatureTabs = {
  firstSteps: STEPS,
  remedies: REMEDIES,
  tabs: [
    {
      path: "networks/list",
      title: "Networks",
      Screen: Networks,
      command: "network list",
      keywords: "VLANs bridges overlays subnets addresses",
      forms: [[ADD_NETWORK, "network create"]],
    },
    {
      path: "networks/firewall",
      title: "Firewall",
      Screen: Firewalls,
      command: "firewall list",
      keywords: "security groups rules ports",
      forms: [[ADD_FIREWALL, "firewall create"], [EXPLAIN, "firewall explain"]],
    },
    {
      path: "networks/address-sets",
      title: "Address sets",
      Screen: AddressSets,
      command: "firewall address-set list",
      keywords: "IP sets aliases",
      needs: "all VMs",
      forms: [[ADD_ADDRESS_SET, "firewall address-set create"]],
    },
    {
      path: "networks/forwards",
      title: "Port forwards",
      Screen: Forwards,
      command: "network forward list",
      keywords: "DNAT publish",
      forms: [[ADD_FORWARD, "network forward create"]],
    },
  ],
  vmTabs: [{ path: "firewall", title: "Firewall", Screen: VmFirewall, within: "network" }],
  vmTiles: [FirewallTile],
};
