// SPDX-License-Identifier: GPL-2.0-or-later
import { type Dependency, type Finder, namesOf } from "../../setup/uninstall/dependency.ts";

const enabledJobs: Finder = async (host) =>
  namesOf(await host.get("GET /snapshot-jobs"), ({ enabled, vms }) => enabled && vms > 0);

export const SNAPSHOT_JOBS_DEPENDENCIES: readonly Dependency[] = [
  {
    matters: "libvirt",
    kind: "warning",
    what: "Snapshot jobs",
    effect: "They neither take nor delete snapshots on this host any more.",
    find: enabledJobs,
  },
];
