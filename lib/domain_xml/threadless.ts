// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The disks for which somebody has declined an I/O thread. The metadata names them, because most disks of
 * other tools have none, and nobody has chosen that.
 */
import { isDeepStrictEqual } from "node:util";
import { DiskBus } from "../model/enums.ts";
import type { Disk } from "../model/vm.ts";
import { targetOf } from "./devices/disks.ts";
import { XmlDocument, type XmlNode } from "./xml/document.ts";
import { attribute, child, children, element, trimmedText, type XmlElement } from "./xml/element.ts";
import { localChildren, metadataEntry, putMetadata } from "./metadata.ts";

/** Namespace of `data-threadless`, which only virtxd uses. */
const NAMESPACE = "virtxd-threadless";

/** Whether a virtio-blk disk gets an I/O thread. With a limit, that can crash QEMU (`qemu_throttled_job`). */
export function getsThread(disk: Disk): boolean {
  return disk.iothread !== false && !isThrottled(disk);
}

export function isThrottled({ iops, bandwidth }: Disk): boolean {
  return Boolean(iops || bandwidth);
}

/** The virtio-blk disks that have both a limit and an I/O thread. virtxd up to 0.5.0 and virsh make them. */
export function throttledWithThread(domain: XmlElement): readonly XmlElement[] {
  return children(child(domain, "devices"), "disk").filter(isThrottledWithThread);
}

export function withoutThrottledThreads(xml: string): string {
  const document = XmlDocument.parse(xml, "domain");
  for (const disk of document.root.child("devices")?.children.filter(isThrottledWithThread) ?? []) {
    disk.child("driver")?.set("iothread", undefined);
  }
  return document.print();
}

/**
 * Takes the I/O threads from the virtio-scsi controllers of these disks, which the guest does not notice.
 * Such a disk is in its thread while a migration copies into it (`qemu_nbd_iothread`). One on virtio-blk only
 * moves there when the guest runs.
 * @param targets libvirt's names of the disks
 */
export function withoutScsiThreads(xml: string, targets: readonly string[]): string {
  const document = XmlDocument.parse(xml, "domain");
  const devices = document.root.child("devices")?.children ?? [];
  const indexes = devices.filter((device) => targets.includes(targetOf(device)))
    .filter((disk) => attribute(child(disk, "target"), "bus") === "scsi")
    .map((disk) => attribute(child(disk, "address"), "controller"));
  for (const controller of devices.filter(({ name }) => name === "controller")) {
    if (attribute(controller, "type") !== "scsi" || !indexes.includes(attribute(controller, "index"))) {
      continue;
    }
    const driver = controller.child("driver");
    if (attribute(driver, "iothread") === undefined) continue;
    driver?.set("iothread", undefined);
    // That is the default. libvirt drops an empty `<driver>`, and then takes it for other hardware.
    driver?.set("ioeventfd", attribute(driver, "ioeventfd") ?? "on");
  }
  return document.print();
}

function isThrottledWithThread(disk: XmlElement): boolean {
  const limits = child(disk, "iotune")?.children.filter(({ name }) => name.includes("_sec")) ?? [];
  return attribute(child(disk, "driver"), "iothread") !== undefined &&
    limits.some((limit) => Number(trimmedText(limit)) > 0);
}

/** A disk of a domain with its setting `iothread`. */
export function withThreadSetting(disk: Disk, domain: XmlElement): Disk {
  return pathsIn(domain).includes(disk.path) ? { ...disk, iothread: false } : disk;
}

/** Records that setting. The threads themselves come and go with the places of the disks. */
export function writeThreadSettings(domain: XmlNode, disks: readonly Disk[]): void {
  const paths = disks.filter(({ iothread, bus }) => iothread === false && bus === DiskBus.virtioBlk)
    .map(({ path }) => path);
  if (isDeepStrictEqual(paths, pathsIn(domain))) return;
  const entry = element(
    "data-threadless",
    { xmlns: NAMESPACE },
    paths.map((path) => element("disk", { path })),
  );
  putMetadata(domain, NAMESPACE, paths.length > 0 ? entry : undefined);
}

function pathsIn(domain: XmlElement): readonly string[] {
  const entry = metadataEntry(domain, NAMESPACE);
  return entry === undefined ? [] : localChildren(entry, "disk").map((disk) => attribute(disk, "path") ?? "");
}
