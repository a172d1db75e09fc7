// SPDX-License-Identifier: GPL-2.0-or-later
import { isIscsi, parsePortal, portalUrl } from "./iscsi.ts";
import { DEVICES_ROOT, isBelow } from "../paths.ts";

/** How a world-wide name begins in sysfs and in /dev/disk/by-id. */
const PREFIX = /^(?:naa\.|(?:nvme-)?eui\.|(?:wwn-)?0x)/;
const NAME = /^[\w.*-]{1,128}$/;
const PATH = /^\/dev(?:\/(?!\.{1,2}(?:\/|$))[^\p{Cc}/]+)+$/u;
const ISCSI = /^iscsi:\/\/([^/]+)(?:\/|(\/[\w.:*-]{1,223}\/[\d*]{1,5}))?$/;

/** What {@link devicePattern} accepts, for messages and descriptions. */
export const DEVICE_PATTERN_RULE =
  "must be a LUN's WWN, a path below /dev that leads to the same device on every host, iscsi://portal, or " +
  "iscsi://portal/target/lun; * is a wildcard, but not in a portal";

/**
 * Reads a pattern of block devices that VMs may use on every host. World-wide names can be written as in
 * sysfs or as in udev.
 * @returns undefined if the text is not a valid pattern
 */
export function devicePattern(text: string): string | undefined {
  if (isBelow(text, DEVICES_ROOT)) return text.length <= 256 && PATH.test(text) ? text : undefined;
  if (isIscsi(text)) return iscsiPattern(text);
  const name = text.replace(PREFIX, "");
  return NAME.test(name) ? name : undefined;
}

function iscsiPattern(text: string): string | undefined {
  const portal = portalOfPattern(text);
  return portal && portalUrl(portal) + (ISCSI.exec(text)?.[2] ?? "");
}

/** The portal to which a pattern lets hosts connect. Undefined if it is no valid pattern for iSCSI. */
export function portalOfPattern(pattern: string): string | undefined {
  return parsePortal(ISCSI.exec(pattern)?.[1] ?? "");
}

/** Whether a pattern matches paths rather than world-wide names. */
export function isPathPattern(pattern: string): boolean {
  return isBelow(pattern, DEVICES_ROOT);
}
