// SPDX-License-Identifier: GPL-2.0-or-later
/** The XML with which a guest resumes from the memory of a snapshot. */
import { VirtxError } from "../../model/error.ts";
import { msg, safe } from "../../model/message.ts";
import { networkOf } from "../../model/network.ts";
import { targetOf } from "../devices/disks.ts";
import { fileIn, rootElement } from "../devices/layers.ts";
import { macIn } from "../devices/mac_addresses.ts";
import { parseFirmware } from "../parse.ts";
import { parseInterface } from "../parse_devices.ts";
import { isSeed } from "../seed.ts";
import { XmlDocument, type XmlNode } from "../xml/document.ts";
import { attribute, child, element, type XmlElement } from "../xml/element.ts";
import { disksIn } from "./snapshots.ts";
import { isConnected, readIsolation } from "../isolation.ts";

/** The parts of a NIC that are on the host's side, so that the guest cannot tell them. */
const NIC_BACKEND = ["source", "vlan", "virtualport", "port", "filterref", "bandwidth", "target"];

/**
 * The hardware that the guest had, with the files, networks, leases and names that the VM has now. Its links
 * are as they were, see {@link withLinksDown}.
 * @param saved the XML in the memory's file
 * @param pathNow tells where a disk of that time has moved
 * @throws VirtxError conflict: the guest had something that is no longer the VM's. It only gives the reason
 */
export function resumedXml(
  saved: string,
  definition: string,
  pathNow: (path: string) => string = (path) => path,
): string {
  const document = XmlDocument.parse(saved, "domain");
  const then = document.root;
  const now = XmlDocument.parse(definition, "domain").root;
  if (!hasSameFirmware(then.child("os"), now.child("os"))) {
    throw new VirtxError("conflict", msg`it had another firmware then`);
  }
  // QEMU takes the state of each link from the saved memory, whatever the XML says.
  if (readIsolation(now) && nicsIn(then).some(isConnected)) {
    throw new VirtxError("conflict", msg`its guest was connected then, and the VM is isolated`);
  }
  replace(then, now, "title", "description", "metadata");
  replace(then.child("os"), now.child("os"), "nvram", "varstore");
  replace(then.child("devices"), now.child("devices"), "lease");
  for (const disk of disksIn(then)) attachDisk(disk, disksIn(now), pathNow);
  for (const nic of nicsIn(then)) connectNic(nic, nicsIn(now));
  return document.print();
}

/** A resumed guest as it is once these NICs are disconnected. That has to wait until its memory is loaded. */
export function withLinksDown(resumed: string, macs: readonly string[]): string {
  const document = XmlDocument.parse(resumed, "domain");
  for (const nic of nicsIn(document.root).filter((nic) => macs.includes(macIn(nic)))) {
    nic.put(nic.child("link"), element("link", { state: "down" }));
  }
  return document.print();
}

/** A disk is found by its file, since its place may have changed. Its old chain ends in a frozen layer. */
function attachDisk(disk: XmlNode, defined: readonly XmlNode[], pathNow: (path: string) => string): void {
  const isCd = (one: XmlElement) => attribute(one, "device") === "cdrom";
  const fileOf = (one: XmlElement) => isCd(one) ? "" : fileIn(rootElement(one));
  const present = defined.find((one) =>
    isCd(one) === isCd(disk) && fileOf(one) === pathNow(fileOf(disk)) &&
    (fileOf(disk) !== "" || targetOf(one) === targetOf(disk))
  );
  if (present === undefined && isSeed(disk)) return;
  if (present === undefined && !isCd(disk)) {
    const name = fileOf(disk) || targetOf(disk);
    throw new VirtxError("conflict", safe(`it had the disk "${name}" then, which is no longer attached`));
  }
  // A drive that was removed stays empty.
  replace(disk, present, "source", "backingStore", "iotune");
  if (present === undefined) return;
  disk.set("type", attribute(present, "type"));
  disk.child("driver")?.set("type", attribute(present.child("driver"), "type"));
}

function connectNic(nic: XmlNode, defined: readonly XmlNode[]): void {
  const net = parseInterface(nic);
  const present = defined.find((one) => parseInterface(one).mac === net.mac);
  if (present !== undefined) {
    nic.set("type", attribute(present, "type"));
    return replace(nic, present, ...NIC_BACKEND);
  }
  // Its address may be another VM's by now, and no firewall rules would apply to it.
  const network = networkOf(net);
  if (network === undefined) return;
  throw new VirtxError(
    "conflict",
    safe(`it had the NIC ${net.mac} on network "${network}" then, which was removed`),
  );
}

function replace(to: XmlNode | undefined, from: XmlNode | undefined, ...names: readonly string[]): void {
  for (const old of to?.children ?? []) if (names.includes(old.name)) to?.remove(old);
  for (const fresh of from?.children ?? []) if (names.includes(fresh.name)) to?.append(fresh);
}

function nicsIn(domain: XmlNode): readonly XmlNode[] {
  return domain.child("devices")?.children.filter(({ name }) => name === "interface") ?? [];
}

function hasSameFirmware(one: XmlElement | undefined, other: XmlElement | undefined): boolean {
  return parseFirmware(one) === parseFirmware(other) && !child(one, "varstore") === !child(other, "varstore");
}
