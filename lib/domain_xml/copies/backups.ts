// SPDX-License-Identifier: GPL-2.0-or-later
/** The requests for backups of running guests (libvirt's formatbackup and formatcheckpoint). */
import { disksIn, targetOf } from "../devices/disks.ts";
import { attribute, child, element, printXml } from "../xml/element.ts";
import { fileIn } from "../devices/layers.ts";
import { sourcePath } from "../parse_devices.ts";

/** A disk of a guest, with CDs and seeds. */
export interface GuestDisk {
  readonly path: string;
  /** libvirt's name for it: vda. */
  readonly target: string;
  /** The file to which the guest writes, if that is qcow2. Only that format can record what has changed. */
  readonly tracked: string | undefined;
}

/** A disk that QEMU copies. */
export interface CopiedDisk extends GuestDisk {
  /** The existing qcow2 image that gets the data. */
  readonly file: string;
  /** The checkpoint since which only changes are copied. */
  readonly since: string | undefined;
}

export function guestDisks(live: string): readonly GuestDisk[] {
  return disksIn(live).map((disk) => ({
    path: sourcePath(disk),
    target: targetOf(disk),
    tracked: attribute(child(disk, "driver"), "type") === "qcow2" && fileIn(disk) || undefined,
  }));
}

/** libvirt leaves out the disks that are not named. */
export function backupXml(disks: readonly CopiedDisk[]): string {
  const parts = disks.map(({ target, file, since }) =>
    element(
      "disk",
      {
        name: target,
        backup: "yes",
        type: "file",
        backupmode: since ? "incremental" : "full",
        incremental: since,
      },
      element("target", { file }),
      element("driver", { type: "qcow2" }),
    )
  );
  return printXml(element("domainbackup", { mode: "push" }, element("disks", {}, parts)));
}

/** A checkpoint with a bitmap of its name in each of these disks. libvirt needs a time to take one back. */
export function checkpointXml(name: string, targets: readonly string[]): string {
  const disks = targets.map((target) =>
    element("disk", { name: target, checkpoint: "bitmap", bitmap: name })
  );
  const parts = [element("name", {}, name), element("creationTime", {}, 1), element("disks", {}, disks)];
  return printXml(element("domaincheckpoint", {}, parts));
}
