// SPDX-License-Identifier: GPL-2.0-or-later
import { DEVICES_ROOT, isBelow } from "./paths.ts";

/** How a world-wide name begins in sysfs and in /dev/disk/by-id. */
const PREFIX = /^(?:naa\.|(?:nvme-)?eui\.|(?:wwn-)?0x)/;
const NAME = /^[\w.*-]{1,128}$/;
const PATH = /^\/dev(?:\/(?!\.{1,2}(?:\/|$))[^\p{Cc}/]+)+$/u;

/** What {@link devicePattern} accepts, for messages and descriptions. */
export const DEVICE_PATTERN_RULE =
  "must be a LUN's world-wide name, or a path below /dev that leads to the same device on every host; * stands " +
  "for anything";

/**
 * Reads a pattern of block devices that VMs may use on every host. World-wide names can be written as in
 * sysfs or as in udev.
 * @returns undefined if the text is not a valid pattern
 */
export function devicePattern(text: string): string | undefined {
  if (isBelow(text, DEVICES_ROOT)) return text.length <= 256 && PATH.test(text) ? text : undefined;
  const name = text.replace(PREFIX, "");
  return NAME.test(name) ? name : undefined;
}

/** Whether a pattern matches paths rather than world-wide names. */
export function isPathPattern(pattern: string): boolean {
  return isBelow(pattern, DEVICES_ROOT);
}
