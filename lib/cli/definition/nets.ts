// SPDX-License-Identifier: GPL-2.0-or-later
import { NetModel, NetType } from "../../model/enums.ts";
import { INT32_MAX } from "../../model/limits.ts";
import { BRIDGE_PREFIX, bridgeOf, NETWORK_NAME, NETWORK_NAME_RULE } from "../../model/network.ts";
import { LINK_STATES, type Net } from "../../model/vm.ts";
import { given as givenOf } from "../../std/given.ts";
import { readChoice } from "./choices.ts";
import { readLimit } from "./disks.ts";
import type { Field } from "./field.ts";
import type { Naming } from "./names.ts";

/** The keys of a network interface, with their names in the API. */
const NET_KEYS = {
  bridge: [],
  network: [],
  managed: [],
  name: [],
  label: [],
  id: [],
  type: ["nettype"],
  model: [],
  mac: [],
  link: [],
  vlan: [],
  trunk: [],
  mtu: [],
  bandwidth: [],
  queues: [],
  ip: [],
  extra_ips: ["extra-ips"],
  firewall: [],
} as const;

/**
 * Reads an interface: `{bridge: br0}`, `{network: default}`, or the API's name and type. Without a type,
 * `name` is that of the interface itself.
 *
 * @param sparse whether it is in the API's format, in which a name without a type is that of a network
 * @param known existing interfaces. The one with the same MAC address, ID or name is `meant`, and provides
 * the missing properties.
 */
export function readNet(
  field: Field,
  sparse: boolean,
  known: readonly Net[],
  defaultModel: NetModel = NetModel.virtio,
): { net: Net; naming: Naming; meant: Net | undefined } {
  const table = field.table(NET_KEYS, "a table such as {bridge: br0} or {network: default}");
  const mac = macOf(table?.get("mac")?.text() ?? "").toLowerCase();
  const model = table?.get("model")?.word(NetModel);
  const type = table?.get("type")?.word(NetType);
  const places = (["bridge", "network", "managed"] as const).filter((key) => table?.get(key) !== undefined);
  const isNameOfNetwork = table?.get("name") !== undefined &&
    (type !== undefined || sparse && places.length === 0 || table.get("label") !== undefined);
  const given = isNameOfNetwork ? [...places, "name" as const] : places;
  const labelKey = isNameOfNetwork || table?.get("name") === undefined ? "label" : "name";
  const label = table?.get(labelKey)?.text();
  const id = table?.get("id")?.text() || undefined;
  const [key] = given;
  const text = key && table?.get(key)?.text(), isManaged = key === "managed" && text !== undefined;
  if (isManaged && !NETWORK_NAME.test(text)) table?.get(key)?.refuse(NETWORK_NAME_RULE);
  const name = isManaged ? bridgeOf(text) : text;
  const meant = known.find((net) => mac !== "" && net.mac === mac) ??
    known.find((net) => id && net.id === id) ??
    known.find((net) => label && net.label === label);
  if (!field.faulty) {
    const typed = type !== undefined;
    if (key === undefined && meant === undefined && labelKey === "name") {
      const unknown = known.length > 0 ? `; the VM has no NIC named ${JSON.stringify(label)}` : "";
      field.refuse(`must say whether the name is that of a bridge or of a network${unknown}`);
    } else if (given.length > 1 || key === undefined && meant === undefined) {
      field.refuse("must name either a bridge or a network");
    } else if (id !== undefined && known.length > 0 && meant?.id !== id) {
      field.refuse(
        `has the id ${JSON.stringify(id)}, which ${meant ? "is not that NIC's" : "no NIC of the VM has"}`,
      );
    } else if (key === "name" && !typed && !sparse) {
      field.refuse("must say whether the name is that of a bridge or of a network");
    } else if (key !== "name" && typed) field.refuse("must have a type only beside a name");
  }
  const link = readChoice(table?.get("link"), LINK_STATES) ?? meant?.link;
  const count = (key: "vlan" | "mtu" | "queues") =>
    readLimit(table?.get(key), (one) => one.count()) ?? meant?.[key];
  const bandwidth = readLimit(table?.get("bandwidth"), (one) => one.size(0, INT32_MAX)) ??
    meant?.bandwidth;
  const trunk = table?.get("trunk")?.items()?.map((id) => id.count() ?? 0) ?? meant?.trunk;
  const stays = name === undefined || name === meant?.name;
  const ip = table?.get("ip")?.text() ?? (stays ? meant?.ip : undefined);
  const extraIps = table?.get("extra_ips")?.items()?.map((one) => one.text() ?? "") ??
    (stays ? meant?.extra_ips : undefined);
  const firewall = table?.get("firewall")?.items()?.map((group) => group.text() ?? "") ?? meant?.firewall;
  // That is what remains when the last group is commented out.
  if (
    table?.spelling("firewall") && !table.get("firewall") && !firewall?.length &&
    name?.startsWith(BRIDGE_PREFIX)
  ) {
    field.refuse("has the key firewall without a value; write [] for a NIC that is not filtered");
  }
  const naming = table?.naming ?? field.naming;
  return {
    meant,
    net: {
      ...givenOf({ id: meant?.id ?? id, label: label ?? meant?.label }),
      name: name ?? meant?.name ?? "",
      nettype: key === undefined && meant ? meant.nettype : type ?? TYPES[key ?? "name"],
      model: model ?? meant?.model ?? (count("queues") ? NetModel.virtio : defaultModel),
      mac: mac || (meant?.mac ?? ""),
      ...(link === "down" && { link }),
      ...givenOf({
        vlan: count("vlan"),
        trunk: trunk?.length ? trunk : undefined,
        mtu: count("mtu") || undefined,
        bandwidth: bandwidth || undefined,
        queues: count("queues") || undefined,
        ip: ip !== "auto" && ip || undefined,
        extra_ips: extraIps?.length ? extraIps : undefined,
        firewall: firewall?.length ? firewall : undefined,
      }),
    },
    naming: (wanted) => naming(wanted === "name" ? key : wanted === "label" ? labelKey : wanted),
  };
}

/** The type that each key implies. */
const TYPES = {
  bridge: NetType.bridge,
  managed: NetType.bridge,
  network: NetType.network,
  name: NetType.network,
} as const;

/** Converts the spellings of Windows, VirtualBox and Cisco to that of the API. Other text is kept. */
export function macOf(text: string): string {
  const mac = text.trim().toLowerCase();
  const isMac = /^([\da-f]{12}|[\da-f]{2}(-[\da-f]{2}){5}|[\da-f]{4}([.-][\da-f]{4}){2})$/.test(mac);
  return isMac ? mac.replace(/[.-]/g, "").replace(/..(?!$)/g, "$&:") : text;
}
