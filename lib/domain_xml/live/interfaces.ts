// SPDX-License-Identifier: GPL-2.0-or-later
import { isDeepStrictEqual } from "node:util";
import { NetModel } from "../../model/enums.ts";
import { isKeptNet } from "../../model/definition/kept.ts";
import { networkOf } from "../../model/network.ts";
import { attribute, child, children, element, printXml, type XmlElement } from "../xml/element.ts";
import { readNetSettings } from "../devices/net_settings.ts";
import { parseInterface } from "../parse_devices.ts";
import { AT_START, type Difference, type LiveAction, type Machine, replacing } from "./difference.ts";
import type { Slots } from "./slots.ts";
import { hasLink, isConnected, readIsolation } from "../isolation.ts";

const field = "nets";

/** The interfaces of a machine by their keys. One whose MAC address libvirt has yet to choose is new. */
export function interfacesOf({ devices }: Machine): ReadonlyMap<string, XmlElement> {
  return new Map(
    children(devices, "interface").map((node, at) => [`net ${parseInterface(node).mac || at}`, node]),
  );
}

/** An interface that only the guest has. */
export function lostInterface(key: string, node: XmlElement, slots: Slots): Difference {
  slots.free(node);
  const remedy = [{ kind: "detach", xml: printXml(node), key }] as const;
  return { key, field, what: `remove NIC ${parseInterface(node).mac}`, remedy, isRemoval: true };
}

/** An interface that only the definition has. */
export function newInterface(key: string, node: XmlElement, slots: Slots): Difference {
  const { name, nettype, model } = parseInterface(node);
  const isConventional = slots.isExpress && model === NetModel.e1000;
  const remedy = isConventional ? "this machine can only plug in virtio and e1000e" : slots.plug(node);
  return { key, field, what: `add a NIC on ${networkOf({ name, nettype }) ?? name}`, remedy };
}

/**
 * The differences of an interface that both have. A network of libvirt may give the guest settings that the
 * definition does not name. Those only count as differences if the update is about this interface.
 */
export function* changedInterface(
  key: string,
  live: XmlElement,
  wanted: XmlElement,
  { isAskedFor, ignoresLink }: { readonly isAskedFor: boolean; readonly ignoresLink: boolean },
): Generator<Difference> {
  const [before, after] = [parseInterface(live), parseInterface(wanted)];
  const [has, wants] = [readNetSettings(live), readNetSettings(wanted)];
  const isOfNetwork = attribute(child(live, "source"), "portid") !== undefined;
  const differs = (name: "vlan" | "trunk" | "bandwidth" | "mtu", mayBeGiven = !isAskedFor) =>
    !isDeepStrictEqual(has[name], wants[name]) && !(isOfNetwork && mayBeGiven && !wants[name]);
  const isMoved = !isDeepStrictEqual([before.name, before.nettype], [after.name, after.nettype]);
  const changes = [
    isMoved && !isKeptNet(after) && `connect it to ${networkOf(after) ?? after.name}`,
    differs("vlan") && (wants.vlan === 0 ? "take it out of its VLAN" : `put it into VLAN ${wants.vlan}`),
    differs("trunk") && "change its trunk",
    differs("bandwidth") && "change its limit",
    !ignoresLink && has.link !== wants.link && `set its link ${wants.link ?? "up"}`,
    before.model !== after.model && "change its model",
  ].filter((change) => change !== false);
  if (changes.length > 0) {
    // libvirt refuses the whole change if it has another MTU, other queues, or a new port of Open vSwitch.
    const kept = ["mtu", "driver", ...isMoved ? [] : ["virtualport"]];
    const card = replacing(wanted, ["boot", "address", ...kept], ...kept.map((name) => child(live, name)));
    // Its tap would need another name.
    const remedy = isMoved && [before, after].some(networkOf)
      ? AT_START
      : before.model === after.model
      ? [{ kind: "update", xml: printXml(card) }] as const
      : "a NIC cannot change its model while the guest runs";
    yield { key, field, what: `change NIC ${after.mac}: ${changes.join(", ")}`, remedy };
  }
  if (differs("mtu", true) || has.queues !== wants.queues) {
    const what = `change the MTU or the queues of NIC ${after.mac}`;
    yield { key: `settings of ${key}`, field, what, remedy: AT_START };
  }
}

/**
 * The links that change while a VM is isolated, or when that ends. Each step leaves the rest of the guest's
 * NIC as it is, so it also reaches one whose move or removal is pending.
 * @param changing the keys of the NICs that get their link with another change
 */
export function* isolationSteps(
  live: Machine,
  wanted: Machine,
  changing: ReadonlySet<string>,
): Generator<Difference> {
  const isIsolated = readIsolation(wanted.domain) !== undefined;
  for (const [key, nic] of interfacesOf(live)) {
    const defined = interfacesOf(wanted).get(key);
    const connects = !isIsolated && defined !== undefined && isConnected(defined) && !changing.has(key);
    if (!hasLink(nic) || (isConnected(nic) ? !isIsolated : !connects)) continue;
    yield {
      key: `link of ${key}`,
      field: "isolation",
      what: `${connects ? "reconnect" : "disconnect"} NIC ${parseInterface(nic).mac}`,
      remedy: [linkChange(nic, connects ? "up" : "down")],
      isUrgent: true,
    };
  }
}

/** Sets the link of a guest's `<interface>`, and leaves the rest of it as it is. */
export function linkChange(nic: XmlElement, state: "up" | "down"): LiveAction {
  return { kind: "update", xml: printXml(replacing(nic, ["link"], element("link", { state }))) };
}
