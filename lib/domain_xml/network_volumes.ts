// SPDX-License-Identifier: GPL-2.0-or-later
import {
  networkAddress,
  type NetworkPool,
  networkVolumeProblem,
  parseServer,
  POOL_USAGE,
  poolUsage,
  SECRET_TYPES,
} from "../model/network_pool.ts";
import { XmlDocument } from "./xml/document.ts";
import { attribute, child, descend, element, type XmlElement } from "./xml/element.ts";

/** Whether a definition may have a volume of a network pool. This is far cheaper than parsing. */
export function mayHaveNetworkVolumes(xml: string): boolean {
  return xml.includes(POOL_USAGE);
}

/** The `<source>` of a volume. It gets its servers and user before it is opened: {@link withPoolLogins}. */
export function networkSource(path: string): XmlElement {
  const { protocol, pool, name } = networkAddress(path);
  const secret = element("secret", { type: SECRET_TYPES.get(protocol), usage: poolUsage(path) });
  return element(
    "source",
    { protocol, name: `${pool}/${name}` },
    element("auth", { username: "virtxd" }, secret),
  );
}

/** The volume that a `<source>` may be, whoever has written it and whichever servers it names. */
export function networkPathOf(source: XmlElement | undefined): string | undefined {
  const protocol = attribute(source, "protocol") ?? "";
  return SECRET_TYPES.has(protocol) ? `${protocol}://${attribute(source, "name")}` : undefined;
}

/** The volume of a `<source>` that uses the key of its pool. Disks of other tools have their own secrets. */
export function ownNetworkPath(source: XmlElement | undefined): string | undefined {
  const path = networkPathOf(source);
  if (path === undefined || networkVolumeProblem(path) || child(source, "snapshot")) return undefined;
  return attribute(descend(source, "auth", "secret"), "usage") === poolUsage(path) ? path : undefined;
}

export function isPoolSecret(secret: XmlElement): boolean {
  return (attribute(secret, "usage") ?? "").startsWith(POOL_USAGE);
}

/** Whether a `<secret>` would use the key of a pool for anything but a disk in that pool. */
export function isMisplacedPoolSecret(secret: XmlElement, ancestors: readonly XmlElement[]): boolean {
  if (!isPoolSecret(secret)) return false;
  const disk = ancestors.at(-3), source = child(disk, "source");
  return disk?.name !== "disk" || secret !== descend(source, "auth", "secret") || !ownNetworkPath(source);
}

/** Gives volumes the present servers and user of their pools. If they have them, no byte changes. */
export function withPoolLogins(xml: string, pools: readonly NetworkPool[]): string {
  const document = XmlDocument.parse(xml, "domain");
  for (const device of document.root.child("devices")?.children ?? []) {
    const source = device.child("source"), { poolPath } = networkAddress(ownNetworkPath(source) ?? "");
    const pool = pools.find(({ path }) => path === poolPath);
    if (source === undefined || pool === undefined) continue;
    const auth = source.child("auth"), hosts = source.children.filter(({ name }) => name === "host");
    if (attribute(auth, "username") !== pool.user) auth?.set("username", pool.user);
    const wanted = pool.servers.flatMap((server) => parseServer(server) ?? []);
    const present = hosts.map((host) => ({ name: attribute(host, "name"), port: attribute(host, "port") }));
    if (JSON.stringify(present) === JSON.stringify(wanted)) continue;
    for (const host of hosts) source.remove(host);
    for (const server of wanted) source.append(element("host", { ...server }));
  }
  return document.print();
}
