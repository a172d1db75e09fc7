// SPDX-License-Identifier: GPL-2.0-or-later
import type { FeatureTabs } from "../../../page/parts/feature.ts";
import { FREEZE, HighAvailability } from "./ha.tsx";

export const TABS: FeatureTabs = {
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
