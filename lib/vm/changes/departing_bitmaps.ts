// SPDX-License-Identifier: GPL-2.0-or-later
/** The step of a change that takes virtxd's bitmaps out of the files which leave the VM and stay in place. */
import { logFailure } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { msg } from "../../model/message.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { Change } from "../../registry/change.ts";
import type { Registry } from "../../registry/registry.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { DiskOwners } from "../ownership/disk_owners.ts";
import { disksOf } from "../ownership/registered_disks.ts";
import { findBitmaps, removeBitmaps } from "./bitmap_removal.ts";
import { gained, lost } from "./change_plan.ts";

interface Options {
  readonly hypervisor: Pick<Hypervisor, "backups">;
  readonly storage: Pick<Storage, "layers" | "paths">;
  readonly registry: Pick<Registry, "everywhere">;
  readonly owners: Pick<DiskOwners, "users">;
  readonly log: Logger;
}

/**
 * Files in the trash keep theirs, so that a VM which comes back continues its chain of backups. A failure is
 * only logged: the loss of the file or its pool may be the reason for the change. May be repeated.
 */
export async function removeDepartingBitmaps(o: Options, change: Change): Promise<void> {
  const { vm, oldXml: xml = "", removed } = change;
  // A guest has closed them by now.
  const holder = { uuid: vm, xml, live: undefined, backups: [] };
  for (const path of lost(change).filter((path) => !removed.includes(path))) {
    await onStorage(msg`disk "${path}"`, async () => {
      const [found] = await findBitmaps(o, holder, () => true, [path]);
      if (found && !await isStillUsed(o, change, path)) await removeBitmaps(o, vm, found);
    }).catch((error) =>
      logFailure(o.log, "warn", "cannot remove the bitmaps of a former disk", error, { vm })
    );
  }
}

/** By the VM under another path, as after an adoption, by the VM on another host, or by another VM. */
async function isStillUsed(
  { storage, registry, owners }: Options,
  change: Change,
  path: string,
): Promise<boolean> {
  return (await storage.paths.sameFiles([path], gained(change))).length > 0 ||
    (await registry.everywhere(change.vm)).some(({ xml }) => disksOf(xml)?.includes(path)) ||
    (await owners.users([path], change.vm)).size > 0;
}
