// SPDX-License-Identifier: GPL-2.0-or-later
import { XmlDocument, type XmlNode } from "../xml/document.ts";
import { attribute, child, children, element, trimmedText, type XmlElement } from "../xml/element.ts";
import { readXml } from "../xml/read.ts";

/** QEMU listens nowhere. virtxd gets each connection from libvirt. */
export const NO_LISTENER = element("listen", { type: "none" });

/** The attributes of `<graphics>` that say where QEMU listens. */
const PLACES = ["port", "autoport", "listen", "socket", "websocket"];

/** The position of the first VNC screen among the `<graphics>` of a domain, or undefined if it has none. */
export function screenIndex(xml: string): number | undefined {
  const index = screensOf(readXml(xml, "domain", "kept")).findIndex(isVnc);
  return index < 0 ? undefined : index;
}

/** Whether QEMU would open a port or a socket for a VNC screen of this definition. */
export function hasListeningScreen(xml: string): boolean {
  return screensOf(readXml(xml, "domain", "kept")).some(isListening);
}

/** Makes all VNC screens of a definition listen nowhere. */
export function withClosedScreens(xml: string): string {
  return closing(xml, () => true);
}

/**
 * The same for a screen that is as an earlier virtxd or the prototype has made it. Others stay as they are.
 */
export function withOwnScreenClosed(xml: string): string {
  return closing(
    xml,
    (screen, domain) =>
      trimmedText(child(domain, "name")) === trimmedText(child(domain, "uuid")) && isUntouched(screen),
  );
}

function closing(xml: string, isChosen: (screen: XmlElement, domain: XmlElement) => boolean): string {
  const document = XmlDocument.parse(xml, "domain");
  for (const device of document.root.child("devices")?.children ?? []) {
    if (device.name === "graphics" && isListening(device) && isChosen(device, document.root)) close(device);
  }
  return document.print();
}

function close(screen: XmlNode): void {
  for (const name of PLACES) screen.set(name, undefined);
  for (const inner of screen.children) if (inner.name === "listen") screen.remove(inner);
  screen.append(NO_LISTENER);
}

/** Whoever has chosen an address, a port, a path or a password uses the screen without virtxd. */
function isUntouched(screen: XmlElement): boolean {
  const isChosen = ["passwd", "listen", "socket", "websocket"].some((name) => screen.attributes.has(name));
  return !isChosen && attribute(screen, "autoport") !== "no" &&
    children(screen, "listen").every(({ attributes }) => attributes.size === 1);
}

function screensOf(domain: XmlElement): readonly XmlElement[] {
  return children(child(domain, "devices"), "graphics");
}

function isVnc(screen: XmlElement): boolean {
  return attribute(screen, "type") === "vnc";
}

function isListening(screen: XmlElement): boolean {
  return isVnc(screen) && attribute(child(screen, "listen"), "type") !== "none";
}
