// SPDX-License-Identifier: GPL-2.0-or-later
import { type ChapLogin, USAGE_PREFIX } from "../../model/storage/chap.ts";
import { chapUsage } from "../../model/access/chap_usage.ts";
import { inNetworkPool } from "../../model/storage/disk_ref.ts";
import { ISCSI_PORT, type IscsiAddress, iscsiPath, parseIscsi } from "../../model/storage/iscsi.ts";
import { bracketed, parseAddress } from "../../std/address.ts";
import { isOwnAlias } from "./alias.ts";
import { XmlDocument } from "../xml/document.ts";
import { attribute, child, children, descend, element, escapeXml, type XmlElement } from "../xml/element.ts";
import { disksIn } from "./disks.ts";

/** An iSCSI disk in a definition. */
export interface IscsiDisk {
  readonly path: string;
  /** See {@link isOwnIscsiDisk}. */
  readonly isOwn: boolean;
  /** The name with which QEMU logs in, if the definition has one. */
  readonly initiator: string | undefined;
}

/** How the disks of a VM log in on one host. */
export interface IscsiLogins {
  readonly initiator: string;
  readonly chap: (address: IscsiAddress) => ChapLogin | undefined;
}

/** Whether a definition may have an iSCSI disk. This is far cheaper than parsing. */
export function mayHaveIscsi(xml: string): boolean {
  return /protocol=['"]iscsi['"]/.test(xml);
}

/** A text that each definition with this disk contains. An iSCSI disk has its portal in another element. */
export function textOfDisk(path: string): string {
  return escapeXml(inNetworkPool(path) ? path.replace(/^\w+:\/\//, "") : parseIscsi(path)?.target ?? path);
}

/** The `<source>` of an iSCSI disk. It gets its login from the host that starts it: {@link withLogins}. */
export function iscsiSource({ portal, target, lun }: IscsiAddress): XmlElement {
  const { hostname, port } = parseAddress(portal) ?? {};
  return element(
    "source",
    { protocol: "iscsi", name: `${target}/${lun}` },
    element("host", { name: hostname, port }),
  );
}

/** The path of a `<source>`, or undefined if it is no iSCSI disk. Only its first portal counts. */
export function iscsiPathOf(source: XmlElement | undefined): string | undefined {
  if (attribute(source, "protocol") !== "iscsi") return undefined;
  const host = child(source, "host");
  const portal = `${bracketed(attribute(host, "name") ?? "")}:${attribute(host, "port") ?? ISCSI_PORT}`;
  const name = attribute(source, "name") ?? "";
  const address = parseIscsi(`iscsi://${portal}/${name.includes("/") ? name : `${name}/0`}`);
  return address && iscsiPath(address);
}

/**
 * Whether virtxd decides how a `<disk>` logs in: it has made the disk, and nobody has given it another secret
 * or portal since. The iSCSI disks of other tools keep their login, since their targets expect it.
 */
export function isOwnIscsiDisk(disk: XmlElement): boolean {
  const source = child(disk, "source");
  const auth = child(source, "auth") ?? child(disk, "auth");
  return iscsiPathOf(source) !== undefined && children(source, "host").length === 1 &&
    isOwnAlias(attribute(child(disk, "alias"), "name")) &&
    (auth === undefined || isOwnSecret(child(auth, "secret")));
}

/** Whether a `<secret>` refers to a secret of the cluster. */
export function isOwnSecret(secret: XmlElement | undefined): boolean {
  return attribute(secret, "type") === "iscsi" && (attribute(secret, "usage") ?? "").startsWith(USAGE_PREFIX);
}

/**
 * Whether a `<secret>` would have a secret of the cluster sent anywhere but to its own portal and target.
 * Its type does not count: libvirt also hands an iSCSI secret to a web server, in the clear.
 * @param ancestors the elements around it, the outermost one first
 */
export function isMisplacedSecret(secret: XmlElement, ancestors: readonly XmlElement[]): boolean {
  const usage = attribute(secret, "usage") ?? "";
  if (!usage.startsWith(USAGE_PREFIX)) return false;
  const [disk, source, auth] = ancestors.slice(-3);
  const isLogin = disk?.name === "disk" && isOwnIscsiDisk(disk) && source === child(disk, "source") &&
    auth?.name === "auth";
  const address = parseIscsi(iscsiPathOf(source) ?? "");
  return !isLogin || address === undefined || usage !== chapUsage(address);
}

/**
 * The iSCSI disks in a definition.
 * @throws VirtxError `internal` if the document is not well-formed or not a `<domain>`
 */
export function iscsiDisks(xml: string): readonly IscsiDisk[] {
  if (!mayHaveIscsi(xml)) return [];
  return disksIn(xml).flatMap((disk) => {
    const path = iscsiPathOf(child(disk, "source"));
    const initiator = attribute(descend(disk, "source", "initiator", "iqn"), "name");
    return path === undefined ? [] : [{ path, isOwn: isOwnIscsiDisk(disk), initiator }];
  });
}

/**
 * Gives virtxd's own iSCSI disks the logins of a host. A disk gets the secret of its portal or none, whatever
 * it had. The document stays the same, byte for byte, if they have these logins already.
 * @throws VirtxError `internal` if the document is not well-formed or not a `<domain>`
 */
export function withLogins(xml: string, { initiator, chap }: IscsiLogins): string {
  const document = XmlDocument.parse(xml, "domain");
  for (const disk of document.root.child("devices")?.children ?? []) {
    const source = disk.child("source");
    const address = parseIscsi(iscsiPathOf(source) ?? "");
    if (disk.name !== "disk" || source === undefined || address === undefined || !isOwnIscsiDisk(disk)) {
      continue;
    }
    if (attribute(descend(source, "initiator", "iqn"), "name") !== initiator) {
      source.put(source.child("initiator"), element("initiator", {}, element("iqn", { name: initiator })));
    }
    const login = chap(address);
    const auth = source.child("auth") ?? disk.child("auth");
    const isSame = attribute(auth, "username") === login?.user &&
      attribute(child(auth, "secret"), "usage") === login?.usage;
    if (isSame) continue;
    disk.remove(disk.child("auth"));
    source.remove(source.child("auth"));
    if (login === undefined) continue;
    source.append(
      element("auth", { username: login.user }, element("secret", { type: "iscsi", usage: login.usage })),
    );
  }
  return document.print();
}
