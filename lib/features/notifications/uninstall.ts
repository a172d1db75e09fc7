// SPDX-License-Identifier: GPL-2.0-or-later
import { type Dependency, namesOf } from "../../setup/uninstall/dependency.ts";

export const NOTIFICATIONS_DEPENDENCIES: readonly Dependency[] = [
  {
    matters: "libvirt",
    kind: "warning",
    what: "Notification targets",
    effect: "They hear nothing more of this host's VMs.",
    find: (host) => host.ifSecured("GET /notify/targets", namesOf),
  },
];
