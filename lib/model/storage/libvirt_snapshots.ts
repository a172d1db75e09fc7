// SPDX-License-Identifier: GPL-2.0-or-later
import { quoteIfNeeded } from "../../std/quote.ts";

/** What users are told of snapshots that virsh or virt-manager has taken. */
export function libvirtSnapshotAdvice(vm: string, names: readonly string[]): string {
  return `libvirt has snapshots of its own: ${
    names.map(quoteIfNeeded).join(", ")
  }. They block virtxd's snapshots and disk moves. ` +
    `On the VM's host, use one with virsh snapshot-revert ${vm} NAME, or remove it with virsh snapshot-delete`;
}

/** How a disk becomes one file again. Without --shallow, virsh would write into a linked clone's image. */
export const MERGE_OVERLAY =
  "merge it first, with virsh snapshot-delete or virsh blockcommit --active --shallow --pivot";

/** Follows the refusal of a file's extension. virsh gives an overlay the name of its snapshot as that. */
export const IF_OVERLAY = `if it is the overlay of an external snapshot, ${MERGE_OVERLAY}`;
