// SPDX-License-Identifier: GPL-2.0-or-later
import type { Dependency } from "../../setup/uninstall/dependency.ts";
import { ownMounts } from "./server/units.ts";

async function mountPoints(): Promise<readonly string[]> {
  return (await ownMounts()).map(({ path }) => path);
}

export const NAS_DEPENDENCIES: readonly Dependency[] = [
  {
    matters: "libvirt",
    kind: "warning",
    what: "NFS pools that virtxd has mounted",
    effect: "Their mount units stay. A mount that fails at boot is no longer tried again.",
    todo: "To unmount one that no VM needs, forget the pool first.",
    find: mountPoints,
  },
];
