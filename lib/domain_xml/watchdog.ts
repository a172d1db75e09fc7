// SPDX-License-Identifier: GPL-2.0-or-later
import { WATCHDOG_ACTIONS, type WatchdogAction } from "../model/guest_watchdog.ts";
import type { Edit } from "./editing.ts";
import { attribute, children, element, type XmlElement } from "./xml/element.ts";

/** The action of a `<watchdog>` that names none. */
const DEFAULT_ACTION = "reset";

/** The device for an action. This PCI card works on all machine types, and Linux has its driver. */
export function watchdogElement(action: WatchdogAction | undefined): XmlElement | undefined {
  if (action === undefined || action === "none") return undefined;
  return element("watchdog", { model: "i6300esb", action });
}

/** The action of the guest's watchdog. Undefined if it has none, or an action that only other tools offer. */
export function readWatchdog(devices: XmlElement | undefined): WatchdogAction | undefined {
  const device = children(devices, "watchdog").find(isAdded);
  const action = device && (attribute(device, "action") ?? DEFAULT_ACTION);
  return WATCHDOG_ACTIONS.find((known) => known !== "none" && known === action);
}

/** Adds, changes or removes the watchdog. Without an action in the request, it stays as it is. */
export function editWatchdog({ devices, from, to: { watchdog: action } }: Edit): void {
  if (action === undefined || action === from.watchdog) return;
  const present = devices.children.filter(({ name }) => name === "watchdog");
  if (action === "none" && !present.some(isAdded)) return;
  // QEMU has one action for all watchdogs, so libvirt refuses different ones.
  for (const device of present) {
    if (action === "none" && isAdded(device)) devices.remove(device);
    else device.set("action", action === "none" ? DEFAULT_ACTION : action);
  }
  const fresh = watchdogElement(action);
  if (fresh !== undefined && !present.some(isAdded)) devices.append(fresh);
}

/** Since 9.1 libvirt lists the watchdog of the q35 chipset, which nobody has asked for. */
function isAdded(device: XmlElement): boolean {
  return attribute(device, "model") !== "itco";
}
