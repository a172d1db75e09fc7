// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import type { Dependency, Finder } from "../../setup/uninstall/dependency.ts";

const vmsWithSnapshots: Finder = async ({ cluster, self }) => {
  const { items, missing: [unlisted] } = await cluster.call("GET /hosts/{uuid}/snapshots", {
    uuid: self.uuid,
  });
  if (unlisted) throw new VirtxError("unavailable", unlisted.reason);
  return items.map(({ vmname }) => vmname);
};

export const SNAPSHOT_LIST_DEPENDENCIES: readonly Dependency[] = [
  {
    matters: "libvirt",
    kind: "warning",
    what: "VMs with snapshots",
    effect: "Their disks stay chains of overlays, which virsh can neither list as snapshots nor revert.",
    todo: "Run `virtx snapshot delete`, which merges each disk back into one file.",
    find: vmsWithSnapshots,
  },
];
