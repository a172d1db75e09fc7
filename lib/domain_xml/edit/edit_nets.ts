// SPDX-License-Identifier: GPL-2.0-or-later
import { matchNets } from "../../model/definition/same_devices.ts";
import type { Net } from "../../model/vm.ts";
import { interfaceElement } from "../build.ts";
import type { XmlNode } from "../xml/document.ts";
import type { Edit } from "../editing.ts";
import { attribute, child, element } from "../xml/element.ts";

/** An interface that stays, and its new properties. */
interface Kept {
  readonly node: XmlNode;
  readonly before: Net;
  readonly after: Net;
}

/**
 * Changes the interfaces. Those that stay keep their place on the bus, even if others before them are
 * removed.
 */
export function editNets({ devices, from, to }: Edit): void {
  const nodes = devices.children.filter(({ name }) => name === "interface");
  const slots = matchNets(from.nets, to.nets).map((at, index): Kept | Net => {
    const [node, before, after] = [nodes[at], from.nets[at], to.nets[index]];
    return node && before && after ? { node, before, after } : to.nets[index] as Net;
  });
  const kept = slots.filter((slot): slot is Kept => "node" in slot);
  for (const node of nodes) if (!kept.some((each) => each.node === node)) devices.remove(node);
  for (const slot of kept) change(slot);
  const inOrder = kept.every(({ node }, at) =>
    at === 0 || nodes.indexOf(kept[at - 1]?.node as XmlNode) < nodes.indexOf(node)
  );
  let last = anchor(devices, kept[0]?.node);
  for (const slot of slots) {
    if (!("node" in slot)) {
      last = devices.insertAfter(last, interfaceElement(slot, to.vlanid));
    } else if (inOrder) last = slot.node;
    else {
      devices.remove(slot.node);
      last = devices.insertAfter(last, slot.node);
    }
  }
}

function change({ node, before, after }: Kept): void {
  const fresh = interfaceElement(after, 0);
  if (before.name !== after.name || before.nettype !== after.nettype) {
    node.set("type", attribute(fresh, "type"));
    node.put(node.child("source"), child(fresh, "source") ?? element("source"));
    // A `<virtualport>` for a network does not fit a bridge of the host, nor the other way round.
    if (before.nettype !== after.nettype) node.remove(node.child("virtualport"));
  }
  if (before.model !== after.model) node.put(node.child("model"), child(fresh, "model") ?? element("model"));
  if (after.mac !== "" && before.mac !== after.mac) {
    const mac = node.child("mac");
    if (mac) mac.set("address", after.mac);
    else node.append(element("mac", { address: after.mac }));
  }
}

/**
 * The device after which the first interface goes: the one before the existing interfaces, or else the last
 * emulator, controller or disk.
 */
function anchor(devices: XmlNode, first: XmlNode | undefined): XmlNode | undefined {
  const at = first ? devices.children.indexOf(first) : -1;
  if (at > 0) return devices.children[at - 1];
  return devices.children.findLast(({ name }) => ["emulator", "controller", "disk"].includes(name));
}
