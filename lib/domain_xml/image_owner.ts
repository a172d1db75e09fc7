// SPDX-License-Identifier: GPL-2.0-or-later
import { attribute, child, children, trimmedText } from "./element.ts";
import { readXml } from "./read.ts";

/**
 * The user and group to which libvirt has given the images of a running guest. Undefined if it leaves them as
 * they are, or if the guest runs as root.
 * @throws VirtxError `internal` if the document is not well-formed or not a `<domain>`
 */
export function imageOwner(liveXml: string): { readonly uid: number; readonly gid: number } | undefined {
  const label = children(readXml(liveXml, "domain", "kept"), "seclabel")
    .find((one) => attribute(one, "model") === "dac" && attribute(one, "relabel") === "yes");
  const [, uid, gid] = /^\+([1-9]\d*):\+(\d+)$/.exec(trimmedText(child(label, "imagelabel"))) ?? [];
  return uid === undefined ? undefined : { uid: Number(uid), gid: Number(gid) };
}
