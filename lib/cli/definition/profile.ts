// SPDX-License-Identifier: GPL-2.0-or-later
/** Applies the profile of a guest OS to the disks of flags and files. */
import { needsVirtio, profileOf, windowsBus } from "../../model/definition/os_profile.ts";
import { DiskDevice } from "../../model/enums.ts";
import type { Disk } from "../../model/vm.ts";
import { completeDisk, type DiskDraft } from "./disks.ts";

/** @param osDisk by default the first of the drafts that is a disk */
export function withProfileBuses(
  drafts: readonly DiskDraft[],
  os: unknown,
  osDisk?: Disk,
): readonly DiskDraft[] {
  if (profileOf(os) === undefined) return drafts;
  const isDisk = ({ given }: DiskDraft): boolean =>
    completeDisk({ path: "", ...given }).device === DiskDevice.disk;
  const bus = windowsBus((osDisk ?? drafts.find(isDisk)?.given)?.bus);
  return drafts.map((draft) =>
    isDisk(draft) && !needsVirtio(draft.given) ? { ...draft, given: { bus, ...draft.given } } : draft
  );
}
