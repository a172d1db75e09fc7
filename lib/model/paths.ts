// SPDX-License-Identifier: GPL-2.0-or-later
/** Where things are on the storage that the hosts share (on-disk-format.md). */

/** The root of the shared storage. */
export const SHARED_ROOT = "/vms";

/** Disk images and ISO images. */
export const IMAGES_ROOT = "/vms/ds";

/** The cloud-init seeds. Only virtxd uses this directory; definitions cannot refer to it. */
export const SEEDS_ROOT = "/vms/ds/ci";

/**
 * The directory for virtxd's own data beside images, such as the trash. There is one in /vms/ds and one in
 * each file system that is mounted below it. Definitions cannot refer to it.
 */
export const OWN_DIRECTORY = ".virtxd";

/** The daemon's persistent state, on the host itself. lib/serve/serve_help.ts lists the files in it. */
export const STATE_DIRECTORY = "/var/lib/virtxd";

/** Block devices. */
export const DEVICES_ROOT = "/dev";

/** The path of a VM's NoCloud seed. */
export function seedPath(uuid: string): string {
  return `${SEEDS_ROOT}/${uuid}/seed.iso`;
}

/** Where libvirt keeps UEFI variables by default: on the host itself. */
export const LOCAL_VARIABLES_ROOT = "/var/lib/libvirt/qemu/nvram";

/** The same for the variables of a `<varstore>`, which libvirt has since 12.1. */
export const LOCAL_VARSTORE_ROOT = "/var/lib/libvirt/qemu/varstore";

/** Both directories. */
export const LOCAL_VARIABLES_ROOTS: readonly string[] = [LOCAL_VARIABLES_ROOT, LOCAL_VARSTORE_ROOT];

/**
 * Where virtxd puts the UEFI variables of the VMs that it creates: beside the images, so that they can be
 * deleted and restored in the same way.
 */
export const VARIABLES_ROOT = "/vms/ds/nvram";

/** The path of a VM's UEFI variables, whether they are a flash image or the JSON of a `<varstore>`. */
export function variablesPath(uuid: string): string {
  return `${VARIABLES_ROOT}/${uuid}.fd`;
}

/** libvirt's own directory for the logs of guests. SELinux lets virtlogd write nowhere else. */
export const SERIAL_LOGS_ROOT = "/var/log/libvirt/qemu";

/** The log of a VM's serial console. It is the same on all hosts, so a guest can migrate. */
export function serialLogPath(uuid: string, root = SERIAL_LOGS_ROOT): string {
  return `${root}/${uuid}-console.virtx`;
}

/** Whether a path lies below a directory. Both must be normalised. */
export function isBelow(path: string, directory: string): boolean {
  return path.startsWith(`${directory}/`);
}

/** Whether a path leads into one of virtxd's own directories. */
export function isOwn(path: string): boolean {
  return path.split("/").includes(OWN_DIRECTORY);
}
