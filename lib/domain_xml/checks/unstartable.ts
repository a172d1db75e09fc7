// SPDX-License-Identifier: GPL-2.0-or-later
import { element, printXml } from "../xml/element.ts";

/** A domain that passes libvirt's checks, and whose start then fails before QEMU runs. */
export function unstartableXml(
  { type, name, uuid }: { readonly type: string; readonly name: string; readonly uuid: string },
): string {
  const disk = element(
    "disk",
    { type: "file" },
    element("source", { file: "/dev/null/no-disk" }),
    element("target", { dev: "vda", bus: "virtio" }),
  );
  return printXml(element(
    "domain",
    { type },
    element("name", {}, name),
    element("uuid", {}, uuid),
    element("memory", { unit: "MiB" }, "128"),
    element("os", {}, element("type", {}, "hvm")),
    element("devices", {}, disk),
  ));
}
