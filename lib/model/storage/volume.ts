// SPDX-License-Identifier: GPL-2.0-or-later
/** Volumes: disks that LVM carves out of a LUN. The pool `fast` is the volume group `virtxd.fast`. */

/** How the names of virtxd's volume groups begin. */
export const GROUP_PREFIX = "virtxd.";
const PATH_PREFIX = `/dev/${GROUP_PREFIX}`;

/** The rule of {@link isPoolName}, for messages. */
export const POOL_NAME_RULE =
  "must be 1 to 16 lower-case letters, digits or hyphens, and begin with a letter";
/** The rule of {@link isValidVolume}, for messages. */
export const VOLUME_RULE = `must be ${PATH_PREFIX}POOL/NAME for a volume, with a NAME of 1 to 44 letters, ` +
  'digits, dots or hyphens that begins with a letter or digit, but not with "snapshot" or "pvmove"';

/** LVM keeps these beginnings for itself. It also keeps many names with an underscore, so none has one. */
const RESERVED = /^(?:snapshot|pvmove)/;

/** A volume by the name of its pool and its own. */
export interface VolumeAddress {
  readonly pool: string;
  readonly name: string;
}

/** Whether a path leads into a pool of volumes, or is that of such a pool. It may not be valid. */
export function isVolume(path: string): boolean {
  return path.startsWith(PATH_PREFIX);
}

/** The path of a pool, which is the directory of its volumes: /dev/virtxd.fast. */
export function volumePoolPath(pool: string): string {
  return PATH_PREFIX + pool;
}

export function volumePath({ pool, name }: VolumeAddress): string {
  return `${volumePoolPath(pool)}/${name}`;
}

/** Splits a path for which {@link isVolume} holds. The name is empty for the path of a pool. */
export function volumeAt(path: string): VolumeAddress {
  const [pool = "", ...rest] = path.slice(PATH_PREFIX.length).split("/");
  return { pool, name: rest.join("/") };
}

/** The limits keep both names within the 127 bytes of device-mapper, which doubles each hyphen. */
export function isPoolName(text: string): boolean {
  return /^[a-z][a-z0-9-]{0,15}$/.test(text);
}

/** Whether a VM may have a volume with this path. */
export function isValidVolume(path: string): boolean {
  const { pool, name } = volumeAt(path);
  return isVolume(path) && isPoolName(pool) && /^[A-Za-z0-9][A-Za-z0-9.-]{0,43}$/.test(name) &&
    !RESERVED.test(name);
}

/** The name of a VM's disk with this number: "web1.disk0". What a name cannot have is replaced. */
export function volumeName(vmName: string, number: number): string {
  const plain = vmName.replaceAll(/[^A-Za-z0-9.]+/g, "-");
  const isFit = /^[A-Za-z0-9]/.test(plain) && !RESERVED.test(plain);
  return `${(isFit ? plain : `vm.${plain}`).slice(0, 36)}.disk${number}`;
}
