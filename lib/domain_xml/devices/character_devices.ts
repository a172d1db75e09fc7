// SPDX-License-Identifier: GPL-2.0-or-later
import { XmlDocument } from "../xml/document.ts";
import { attribute, child, element } from "../xml/element.ts";
import { type Parts, readParts } from "../xml/read_parts.ts";

const PARTS: Parts = new Map<string, Parts>([
  ["devices", new Map<string, Parts>([["console", "all"], ["serial", "all"], ["parallel", "all"]])],
]);

/**
 * Whether virDomainOpenConsole can open a console: the VM has a console or serial device on a
 * pseudo-terminal.
 *
 * @throws VirtxError `internal` if the document is not well-formed or not a `<domain>`
 */
export function hasConsole(xml: string): boolean {
  const devices = child(readParts(xml, "domain", PARTS), "devices");
  return devices?.children.some((device) => attribute(device, "type") === "pty") ?? false;
}

/**
 * Makes the first serial port append its output to a file. One that another tool has connected stays as it
 * is.
 */
export function withSerialLog(xml: string, file: string): string {
  const document = XmlDocument.parse(xml, "domain");
  const port = document.root.child("devices")?.child("serial");
  if (port === undefined || attribute(port, "type") !== "pty" || port.child("log")) return xml;
  port.append(element("log", { file, append: "on" }));
  return document.print();
}
