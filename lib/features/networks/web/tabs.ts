// SPDX-License-Identifier: GPL-2.0-or-later
import type { FeatureTabs } from "../../../page/parts/feature.ts";
import { ADD_FIREWALL, Firewalls } from "./firewalls.tsx";
import { ADD_NETWORK, Networks } from "./networks.tsx";

export const TABS: FeatureTabs = {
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
      forms: [[ADD_FIREWALL, "firewall create"]],
    },
  ],
};
