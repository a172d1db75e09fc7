// SPDX-License-Identifier: GPL-2.0-or-later
import type { Dependency } from "../../setup/uninstall/dependency.ts";

export const ADOPTION_DEPENDENCIES: readonly Dependency[] = [
  {
    matters: "libvirt",
    kind: "warning",
    what: "Adopted directories",
    effect: "Their disks keep their paths below `/vms/ds`, and the mount units stay.",
    todo: "To get the former paths back, run `virtx storage adopt DIRECTORY --undo`.",
    find: async ({ cluster, self }) => {
      const { items } = await cluster.call("GET /hosts/{uuid}/directories", { uuid: self.uuid });
      return items.filter(({ pool }) => pool !== "").map(({ directory }) => directory);
    },
  },
];
