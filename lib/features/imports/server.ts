// SPDX-License-Identifier: GPL-2.0-or-later
/** Imports: VMs move here from VMware or Proxmox, with one reboot each. */
import type { ServerFeature } from "../../daemon/feature.ts";
import { IMPORTS_CAPABILITY } from "./model/capability.ts";
import { addGuestImports } from "./server/guest/hooks.ts";

export const importsFeature: ServerFeature<void> = {
  capabilities: [IMPORTS_CAPABILITY],
  open({ core }) {
    addGuestImports(core);
  },
  addRoutes() {},
};
