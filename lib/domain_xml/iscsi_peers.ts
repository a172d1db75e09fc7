// SPDX-License-Identifier: GPL-2.0-or-later
import type { ChapPeer } from "../model/chap.ts";
import { ISCSI_PORT } from "../model/iscsi.ts";
import { formatAddress } from "../std/address.ts";
import { attribute, child, children, integer } from "./element.ts";
import { readXml } from "./read.ts";

/** The portals and targets at which QEMU logs in for the disks of a domain. Throws as {@link readXml}. */
export function iscsiPeersOf(xml: string): readonly ChapPeer[] {
  if (!xml.includes("iscsi")) return [];
  return children(child(readXml(xml, "domain", "kept"), "devices"), "disk").flatMap((disk) => {
    const source = child(disk, "source"), host = child(source, "host");
    if (attribute(source, "protocol") !== "iscsi") return [];
    const hostname = attribute(host, "name") ?? "", port = integer(attribute(host, "port")) ?? ISCSI_PORT;
    return [{ portal: formatAddress({ hostname, port }), target: attribute(source, "name")?.split("/")[0] }];
  });
}
