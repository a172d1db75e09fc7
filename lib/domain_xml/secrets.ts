// SPDX-License-Identifier: GPL-2.0-or-later
import { XmlDocument, type XmlNode } from "./xml/document.ts";
import { attribute, children } from "./xml/element.ts";
import { readXml } from "./xml/read.ts";
import { UnreadableXml } from "./xml/unreadable_xml.ts";

/** Replaces a password. It cannot be used to log in, because its validity has already ended. */
const WITHHELD = { passwd: "withheld", passwdValidTo: "1970-01-01T00:00:01" } as const;

/**
 * Removes the secrets from a definition that libvirt printed with VIR_DOMAIN_XML_SECURE: passwords of
 * screens, and cookies of disks that are read over HTTP.
 *
 * libvirt itself omits a password without a trace. Whoever then defined the document elsewhere would get a
 * screen that is open to everyone. Here the screen keeps a password that has expired, so QEMU accepts no
 * login, whichever program defines the document.
 *
 * @returns undefined if the document cannot be read
 */
export function withholdSecrets(xml: string): string | undefined {
  if (!/\spasswd\s*=|<cookies[\s/>]/.test(xml)) return xml;
  try {
    const document = XmlDocument.parse(xml, "domain");
    // libvirt accepts several <devices> elements where it does not validate a document.
    const sections = document.root.children.filter(({ name }) => name === "devices");
    for (const device of sections.flatMap(({ children }) => children)) {
      if (device.name === "graphics" && device.attributes.has("passwd")) {
        device.set("passwd", WITHHELD.passwd);
        device.set("passwdValidTo", WITHHELD.passwdValidTo);
      }
      if (device.name === "disk") removeCookies(device);
    }
    return document.print();
  } catch (error) {
    if (error instanceof UnreadableXml) return undefined;
    throw error;
  }
}

/** Sources have cookies, including those of backing images. */
function removeCookies(node: XmlNode): void {
  if (node.name === "source") node.remove(node.child("cookies"));
  for (const inner of node.children) removeCookies(inner);
}

/**
 * The kinds of screens ("vnc") whose password was removed from a definition.
 * @throws VirtxError `internal` if the document is not well-formed or not a `<domain>`
 */
export function lockedScreens(xml: string): readonly string[] {
  if (!xml.includes(WITHHELD.passwdValidTo)) return [];
  const devices = readXml(xml, "domain", "kept").children.find(({ name }) => name === "devices");
  return children(devices, "graphics")
    .filter((screen) => attribute(screen, "passwdValidTo") === WITHHELD.passwdValidTo)
    .map((screen) => attribute(screen, "type") ?? "");
}

/**
 * The warning that nobody can log in to a VM's screens, and how to fix it. Undefined if there are no such
 * screens.
 */
export function lockedScreensWarning(vm: string, xml: string): string | undefined {
  const [first] = lockedScreens(xml);
  if (first === undefined) return undefined;
  return `the password of its ${first.toUpperCase()} console is not stored on shared storage: the console ` +
    `rejects all logins until virsh edit ${vm} sets a new passwd without passwdValidTo`;
}
