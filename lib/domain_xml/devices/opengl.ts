// SPDX-License-Identifier: GPL-2.0-or-later
/** 3D acceleration, which other tools give a VM. QEMU renders it on a GPU of the host. */
import type { XmlNode } from "../xml/document.ts";
import { attribute, child, type XmlElement } from "../xml/element.ts";

/** See model/definition/host_offer.ts. */
export const GPU_PART = "gpu:opengl";

/** Whether a `<graphics>` needs the host's GPU. SDL renders through the user's desktop instead. */
export function rendersOnGpu(display: XmlElement): boolean {
  const type = attribute(display, "type");
  return type === "egl-headless" || type !== "sdl" && attribute(child(display, "gl"), "enable") === "yes";
}

/** Leaves the guest its cards, without acceleration. A headless display does nothing else, so it goes. */
export function removeOpenGl(devices: XmlNode): void {
  for (const device of devices.children) {
    const model = device.name === "video" ? device.child("model") : undefined;
    model?.remove(model.child("acceleration"));
    if (device.name !== "graphics" || !rendersOnGpu(device)) continue;
    if (attribute(device, "type") === "egl-headless") devices.remove(device);
    else device.remove(device.child("gl"));
  }
}
