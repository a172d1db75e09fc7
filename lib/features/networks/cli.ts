// SPDX-License-Identifier: GPL-2.0-or-later
import { FIREWALL_COMMANDS, NETWORK_COMMANDS } from "./cli/commands.ts";
import type { CliFeature } from "../../cli/extension/feature.ts";

export const NETWORKS_CLI: CliFeature = {
  nouns: [{
    name: "network",
    summary: "Managed networks: overlays, VLANs and bridges",
    commands: NETWORK_COMMANDS,
    before: "snapshot",
  }, {
    name: "firewall",
    summary: "Firewall groups for VMs on managed networks",
    commands: FIREWALL_COMMANDS,
    before: "snapshot",
  }],
  vmDetails: async (cluster, uuid) => (await import("./cli/vm_details.ts")).firewallDetails(cluster, uuid),
  applyKinds: async () => (await import("./cli/apply.ts")).KINDS,
};
