// SPDX-License-Identifier: GPL-2.0-or-later
import { isBelow, seedPath, SEEDS_ROOT } from "../model/paths.ts";
import { driveAddress } from "./build_disks.ts";
import { attribute, child, descend, element, printXml, type XmlElement } from "./xml/element.ts";
import { ifReadable } from "./xml/if_readable.ts";
import { readXml } from "./xml/read.ts";

/** Marks the drive of a seed whose guest has moved to another cluster, where its file is not. */
export const EMPTY_SEED_ALIAS = "ua-virtxd-seed";

/** A place for a drive on a controller with index 0. */
interface Place {
  readonly bus: "scsi" | "sata" | "ide";
  readonly address: XmlElement;
}

const places = (bus: Place["bus"], ...at: readonly (readonly [channel: number, unit: number])[]) =>
  at.map(([channel, unit]): Place => ({ bus, address: driveAddress(0, unit, channel) }));

/** virtio-scsi controller 0 is reserved for the seed (on-disk-format.md, domain-xml.md). */
const OWN_PLACE: Place = { bus: "scsi", address: driveAddress(0, 0) };
/** The places to try in VMs of other tools, on controllers that they already have. */
const PLACES: readonly Place[] = [
  OWN_PLACE,
  ...places("scsi", [0, 1], [0, 2], [0, 3], [0, 4], [0, 5], [0, 6]),
  ...places("sata", [0, 0], [0, 1], [0, 2], [0, 3], [0, 4], [0, 5]),
  ...places("ide", [1, 1], [1, 0], [0, 1], [0, 0]),
];

/**
 * The cloud-init seed of a VM as a read-only device for virDomainAttachDeviceFlags and
 * virDomainDetachDeviceFlags.
 * @param xml the definition of the VM. A seed that is already in it is ignored
 */
export function seedDeviceXml(uuid: string, xml: string): string {
  const { bus, address } = ifReadable(() => freePlace(readXml(xml, "domain"))) ?? OWN_PLACE;
  return printXml(element(
    "disk",
    { type: "file", device: "cdrom" },
    element("driver", { name: "qemu", type: "raw", cache: "none" }),
    element("source", { file: seedPath(uuid) }),
    // The last letter, which no disk of a definition has. libvirt finds the device by this name.
    element("target", { dev: bus === "ide" ? "hdz" : "sdz", bus }),
    element("readonly"),
    address,
  ));
}

/** Whether a `<disk>` is a cloud-init seed. A seed is not part of the definition. */
export function isSeed(disk: XmlElement): boolean {
  return isBelow(attribute(child(disk, "source"), "file") ?? "", SEEDS_ROOT) ||
    attribute(child(disk, "alias"), "name") === EMPTY_SEED_ALIAS;
}

function freePlace(domain: XmlElement): Place | undefined {
  const devices = child(domain, "devices")?.children ?? [];
  const machine = attribute(descend(domain, "os", "type"), "machine") ?? "";
  const hasController = (bus: string) =>
    // These machines have it built in, whether the definition names it or not.
    (bus === "ide" && /^pc(-i440fx|$)/.test(machine)) ||
    devices.some((device) =>
      device.name === "controller" && attribute(device, "type") === bus &&
      attribute(device, "index") === "0" &&
      // Cloud images have no driver for other models.
      (bus !== "scsi" || attribute(device, "model") === "virtio-scsi")
    );
  const isTaken = ({ bus, address }: Place) =>
    devices.some((device) => {
      const [taken, target] = [child(device, "address"), child(device, "target")];
      return (attribute(target, "bus") ?? "scsi") === bus && !isSeed(device) &&
        [...address.attributes].every(([name, value]) => attribute(taken, name) === value);
    });
  return PLACES.find((place) => hasController(place.bus) && !isTaken(place));
}
