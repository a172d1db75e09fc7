// SPDX-License-Identifier: GPL-2.0-or-later
/** Reads which parts (model/definition/host_offer.ts) a host lacks from its domain capabilities. */
import { child, children, descend, trimmedText, type XmlElement } from "../xml/element.ts";
import { readXml } from "../xml/read.ts";
import { enumValues } from "./domain_capabilities.ts";

/** The kinds of parts that libvirt lists: its element and list, and the models that it would list there. */
const LISTED = [
  ["video", "video", "modelType", ["vga", "cirrus", "vmvga", "qxl", "virtio", "bochs", "ramfb"]],
  ["graphics", "graphics", "type", ["vnc", "spice", "sdl", "egl-headless", "dbus"]],
  ["tpm", "tpm", "backendModel", ["emulator", "passthrough"]],
  ["bus", "disk", "bus", ["ide", "sata", "usb"]],
] as const;

/** libvirt only reports the Secure Boot of images that need SMM. Distributions name the others like this. */
const SECURE_IMAGE = /secboot|secure|snakeoil|qemuvars|[.-](ms|suse|opensuse)[.-]/;

/** @param xml the result of virConnectGetDomainCapabilities for one machine type */
export function missingParts(xml: string): readonly string[] {
  const root = readXml(xml, "domainCapabilities");
  const devices = LISTED.flatMap(([kind, element, list, models]) => {
    const offered = enumValues(descend(root, "devices", element), list);
    return models.filter((model) => offered?.has(model) === false).map((model) => `${kind}:${model}`);
  });
  return [...missingFirmware(child(root, "os")), ...devices];
}

function missingFirmware(os: XmlElement | undefined): readonly string[] {
  const offered = enumValues(os, "firmware");
  if (offered === undefined) return [];
  const loader = child(os, "loader");
  const mayBeSecure = enumValues(loader, "secure")?.has("yes") !== false ||
    children(loader, "value").some((image) => SECURE_IMAGE.test(trimmedText(image)));
  return [
    ...["efi", "bios"].filter((name) => !offered.has(name)).map((name) => `firmware:${name}`),
    ...mayBeSecure ? [] : ["firmware:secure"],
  ];
}
