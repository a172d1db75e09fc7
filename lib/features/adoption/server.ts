// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Adoption: a directory with libvirt's disks becomes a pool, and its VMs use their disks there, uncopied.
 *
 * server/directories.ts has systemd bind-mount the directory below /vms/ds (server/mount_units.ts). The
 * core's import then calls server/disks.ts, which changes the paths that server/plan.ts has chosen. For
 * running guests, see domain_xml/former_paths.ts.
 */
import type { ServerFeature } from "../../daemon/feature.ts";
import { formerPathsIn } from "../../domain_xml/former_paths.ts";
import { readMark } from "../../domain_xml/marks.ts";
import { once } from "../../std/once.ts";
import { addDirectoryOperations } from "./routes/directories.ts";
import type { Directories } from "./server/directories.ts";

export const adoptionFeature: ServerFeature<() => Promise<Directories>> = {
  open({ core, context: { fault } }) {
    const disks = once(async () => new (await import("./server/disks.ts")).AdoptedDisks(core, fault));
    core.hooks.adoption = disks;
    core.hooks.diskCleanups.push({
      isNeeded: (xml) => readMark(xml, "renaming") !== undefined,
      run: async (vm) => await (await disks()).recover(vm),
    });
    core.hooks.attachSteps.push(async (vm, xml, _cannot, mode) => {
      if (!mode?.isDryRun && formerPathsIn(xml).length > 0) await (await disks()).dropFormerPaths(vm);
    });
    return once(async () =>
      new (await import("./server/directories.ts")).Directories(core, await disks(), fault)
    );
  },

  addRoutes: addDirectoryOperations,
};
