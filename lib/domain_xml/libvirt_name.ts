// SPDX-License-Identifier: GPL-2.0-or-later
import { unescapeXml } from "./xml/element.ts";

/**
 * libvirt's name for the domain of a definition. For VMs that virtxd created it is the UUID, for those of
 * other tools the name that users know. The definition must be as libvirt prints it: this relies on the
 * indentation, because it is called for many definitions. Undefined if the text does not look like that.
 */
export function libvirtName(xml: string): string | undefined {
  const [, name] = /\n {2}<name>([^<]*)<\/name>/.exec(xml) ?? [];
  return name === undefined ? undefined : unescapeXml(name, "kept");
}
