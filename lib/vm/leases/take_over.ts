// SPDX-License-Identifier: GPL-2.0-or-later
import type { Logger } from "../../diagnostics/log.ts";
import { isGuarded } from "../../domain_xml/devices/leases.ts";
import { mayHold } from "../../model/lease.ts";
import { vmLeaseKey } from "../../model/storage/lease_key.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { disksOf } from "../ownership/registered_disks.ts";
import { diskRef } from "../../model/storage/disk_ref.ts";
import { VirtxError } from "../../model/error.ts";
import { mention, msg } from "../../model/message.ts";
import { leaseSetting } from "./lease_plan.ts";

/**
 * Holds the lease of a VM while this host takes it over, whatever the administrator believes. A holder that
 * is dead proves that its guest has ended. A free lease proves nothing: the guest may be paused, or its
 * libvirt may ignore leases.
 *
 * @param xml the definition in the registry. It may lack a lease that the VM has got at its last start
 * @throws VirtxError lease_held, which names the holder; leases_unavailable; storage
 */
export async function holdForTakeOver(
  { storage: { leases }, log }: { readonly storage: Pick<Storage, "leases">; readonly log: Logger },
  vm: string,
  xml: string,
): Promise<AsyncDisposable> {
  return await onStorage(msg`it may be running`, async () => {
    const key = vmLeaseKey(vm);
    const before = await leases.holder(key);
    if (before === undefined && !isGuarded(xml)) {
      await leases.requireFree([key]); // a held guest has released it
      return new AsyncDisposableStack();
    }
    const held = await leases.hold([key]);
    if (before !== undefined && !mayHold(before)) {
      const { uuid: host = "", id, generation, state } = before;
      log.info("the lease proves that the guest has ended", { vm, host, id, generation, state });
    }
    return held;
  });
}

/**
 * Refuses to take over a VM without leases while its guest holds its file locks. Those would refuse a start,
 * but not the deletion or replacement of its disks. In a cluster that has no leases at all, that is left to
 * the administrator unless the VM has `--lease no`. Call it before {@link holdForTakeOver}, which may create
 * the lease.
 * @param xml it may still have a lease that the VM has lost at its last start
 * @throws VirtxError disk_in_use
 */
export async function requireUnlocked(
  { leases, paths }: Pick<Storage, "leases" | "paths">,
  vm: string,
  xml: string,
): Promise<void> {
  if (isGuarded(xml) && await leases.exists(vmLeaseKey(vm))) return;
  if (leaseSetting(vm, xml) !== "no" && !await leases.hasLockspace()) return;
  for (const path of (disksOf(xml) ?? [])) {
    if (!diskRef(path).inFilePool || !await paths.isLocked(path)) continue;
    throw new VirtxError(
      "disk_in_use",
      msg`it may be running: "${
        mention.path(path)
      }" is locked; power its host off, and wait for the storage to free the lock`,
    );
  }
}
