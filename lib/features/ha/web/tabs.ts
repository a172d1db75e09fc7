// SPDX-License-Identifier: GPL-2.0-or-later
import type { FeatureTabs } from "../../../page/parts/feature.ts";
import { FREEZE, HighAvailability } from "./ha.tsx";
import { REMEDIES } from "./remedies.ts";

export const TABS: FeatureTabs = {
  remedies: REMEDIES,
  tabs: [
    {
      path: "ha/status",
      title: "Status and fencing",
      Screen: HighAvailability,
      command: "ha status",
      keywords: "HA failover freeze thaw fence BMC IPMI Redfish",
      forms: [[FREEZE, "ha freeze"]],
    },
  ],
};
