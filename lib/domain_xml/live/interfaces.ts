// SPDX-License-Identifier: GPL-2.0-or-later
import { isDeepStrictEqual } from "node:util";
import { NetModel } from "../../model/enums.ts";
import { isKeptNet } from "../../model/kept.ts";
import { attribute, children, descend, printXml, type XmlElement } from "../element.ts";
import { parseInterface } from "../parse_devices.ts";
import { type Difference, type Machine, replacing } from "./difference.ts";
import type { Slots } from "./slots.ts";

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
  return { key, field, what: `remove interface ${parseInterface(node).mac}`, remedy, isRemoval: true };
}

/** An interface that only the definition has. */
export function newInterface(key: string, node: XmlElement, slots: Slots): Difference {
  const { name, model } = parseInterface(node);
  const isConventional = slots.isExpress && model === NetModel.e1000;
  const remedy = isConventional ? "this machine can only plug in virtio and e1000e" : slots.plug(node);
  return { key, field, what: `add an interface on ${name}`, remedy };
}

/** An interface that both have. Undefined if it is the same. */
export function changedInterface(key: string, live: XmlElement, wanted: XmlElement): Difference | undefined {
  const [before, after] = [parseInterface(live), parseInterface(wanted)];
  const [oldVlan, vlan] = [live, wanted].map((node) => attribute(descend(node, "vlan", "tag"), "id"));
  // A network of libvirt may give the guest a VLAN that the definition does not name.
  const isOfNetwork = vlan === undefined && attribute(descend(live, "source"), "network") !== undefined;
  const isMoved = !isDeepStrictEqual([before.name, before.nettype], [after.name, after.nettype]);
  const changes = [
    ...isMoved && !isKeptNet(after) ? [`connect it to ${after.name}`] : [],
    ...oldVlan === vlan || isOfNetwork
      ? []
      : [vlan === undefined ? "take it out of its VLAN" : `put it into VLAN ${vlan}`],
    ...before.link === after.link ? [] : [`set its link ${after.link ?? "up"}`],
    ...before.model === after.model ? [] : ["change its model"],
  ];
  if (changes.length === 0) return undefined;
  const remedy = before.model === after.model
    ? [{ kind: "update", xml: printXml(replacing(wanted, ["boot", "address"])) }] as const
    : "a card cannot change its model while the guest runs";
  return { key, field, what: `change interface ${after.mac}: ${changes.join(", ")}`, remedy };
}
