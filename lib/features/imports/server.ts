// SPDX-License-Identifier: GPL-2.0-or-later
/** Imports: VMs move here from VMware or Proxmox, with one reboot each. */
import type { ServerFeature } from "../../daemon/feature.ts";

export const importsFeature: ServerFeature<void> = {
  capabilities: [],
  open() {},
  addRoutes() {},
};
