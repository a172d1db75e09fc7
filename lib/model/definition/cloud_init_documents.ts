// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import { parseBackupId } from "../storage/backup.ts";
import { type CloudInstance, family, gatewaysOf, isOutsideSubnets, staticAddresses } from "./cloud_init.ts";
import { type Assignment, networkOf } from "../network.ts";
import type { CloudInit, CloudInitName, Net, Vmdef } from "../vm.ts";

/** A VM with only user-data gets its hostname and network too. */
export function cloudInitOf({ cloud_init, user_data }: Vmdef): CloudInit | undefined {
  return cloud_init ?? (user_data ? {} : undefined);
}

/** The NoCloud documents for the `cloud_init` of a definition, if it has one. JSON is YAML, too. */
export function cloudInitDocuments(
  uuid: string,
  def: Vmdef,
  id = instanceId(uuid, def),
  assigned: readonly Assignment[] = [],
): ReadonlyMap<CloudInitName, string> {
  if (def.cloud_init === undefined) return new Map();
  const documents = new Map<CloudInitName, string>([
    ["ci-metadata", json({ "instance-id": id, "local-hostname": hostName(def.name) })],
    ["ci-userdata", `#cloud-config\n${cloudConfig(def.cloud_init)}`],
  ]);
  return def.nets.length === 0
    ? documents
    : documents.set("ci-networkconfig", networkConfig(def.cloud_init, def.nets, assigned));
}

/**
 * cloud-init provisions a guest once for each instance ID, so the ID changes with the VM and its settings.
 * The hashed text is a stored format: changing it would provision every existing guest again.
 */
export function instanceId(uuid: string, def: Vmdef): string {
  const { nets, user_data } = def;
  const cloud_init = cloudInitOf(def);
  if (cloud_init === undefined) return uuid;
  const [nic] = nets;
  const managed = nets.some(networkOf)
    ? nets.filter(networkOf).map(({ name, ip, extra_ips = [] }) => [name, ip, ...extra_ips])
    : undefined;
  const network = nic && !isPlainDhcp(cloud_init)
    ? { version: 2, ethernets: { first: ethernet(cloud_init, nic.mac) } }
    : undefined;
  const digest = createHash("sha256").update(cloudConfig(cloud_init) + json({ network, managed, user_data }))
    .digest(
      "hex",
    );
  return `${uuid}-${digest.slice(0, 8)}`;
}

/**
 * Makes an {@link instanceId} follow the addresses that only cloud-init can tell the guest. It reads them
 * once per instance, and a restored VM may get new ones. A user's own ID stays.
 */
export function addressedId(id: string, assigned: readonly Assignment[] = []): string {
  const fixed = assigned.flatMap(({ hasDhcp, addresses }) => hasDhcp ? [] : addresses).sort().join();
  const [, stem] = /^([\da-f-]{36}-[\da-f]{8})(-[\da-f]{8})?$/.exec(id) ?? [];
  return stem && fixed ? `${stem}-${createHash("sha256").update(fixed).digest("hex").slice(0, 8)}` : id;
}

/** A VM that is restored with its name and MAC addresses is the same machine, despite its new UUID. */
export function inheritedInstance(vm: string, def: Vmdef, old: Vmdef, last: CloudInstance): CloudInstance {
  const identity = ({ name, nets }: Vmdef): string => JSON.stringify([name, nets.map(({ mac }) => mac)]);
  const isRestored = parseBackupId(def.osdisk.backup ?? "")?.vm === last.vm &&
    identity(def) === identity(old);
  // Changed settings need a new instance ID.
  const isUnchanged = cloudInitOf(def) === undefined || last.derived === instanceId(last.vm, def);
  return isRestored && isUnchanged ? { ...last, vm, derived: instanceId(vm, def) } : last;
}

function json(value: object): string {
  return JSON.stringify(value, undefined, 2) + "\n";
}

function cloudConfig({ user, ssh_keys, packages }: CloudInit): string {
  return json({ user: user && { name: user }, ssh_authorized_keys: ssh_keys, packages });
}

function isPlainDhcp({ address, dns }: CloudInit): boolean {
  return address === undefined && dns === undefined;
}

/** The user's settings for the first NIC. They are part of the instance ID. */
function ethernet(settings: CloudInit, macaddress: string) {
  const routes = gatewaysOf(settings).map((via) => ({ to: via.includes(":") ? "::/0" : "0.0.0.0/0", via }));
  return {
    match: { macaddress },
    ...settings.address === undefined ? { dhcp4: true } : { addresses: staticAddresses(settings) },
    routes: routes.length > 0 ? routes : undefined,
    nameservers: settings.dns && { addresses: settings.dns },
  };
}

/** The lowest metric wins. The first NIC needs one too: the default of dhcpcd is over 1000. */
function routeMetric(position: number): number {
  return position === 0 ? 100 : 200 + position;
}

/**
 * cloud-init's "Networking config Version 2". It is applied once per instance, so a guest that has booted
 * keeps its network when only this function changes.
 */
function networkConfig(settings: CloudInit, nets: readonly Net[], assigned: readonly Assignment[]): string {
  /** The IP versions that surely have a default route. Whether DHCP gives one is not known. */
  const routed = new Set<number>();
  const ethernets = nets.map(({ mac, link, extra_ips = [] }, at) => {
    const given = assigned.find((one) => one.mac === mac);
    const isFirst = at === 0;
    const own = { ...given && !given.hasDhcp && fixedSettings(given), ...isFirst && settings };
    const [gateway, extra_gateway] = gatewaysOf(own).filter((via) => !routed.has(family(via)));
    for (const via of link === "down" ? [] : gatewaysOf(own)) routed.add(family(via));
    const isDhcp = own.address === undefined;
    const hasDhcp6 = given?.hasDhcp && given.addresses.length > 1;
    const overrides = nets.length > 1 && (isDhcp || hasDhcp6)
      ? { "route-metric": routeMetric(at) }
      : undefined;
    const prefix = given?.addresses[0]?.split("/")[1] ?? 32;
    const addresses = [...new Set([...staticAddresses(own), ...extra_ips.map((ip) => `${ip}/${prefix}`)])];
    // Without netplan, old versions of cloud-init take the key for the name of the device.
    return [isFirst && !isPlainDhcp(settings) ? "first" : `eth${at}`, {
      ...nicConfig({ ...own, gateway, extra_gateway }, mac, isFirst ? undefined : routeMetric(at)),
      ...extra_ips.length > 0 && { addresses },
      "dhcp4-overrides": overrides,
      // netplan refuses overrides that differ between the IP versions.
      ...hasDhcp6 && { "dhcp6": true, "dhcp6-overrides": overrides },
      // The boot must not wait for a network that has no DHCP server.
      ...!isFirst && isDhcp && { optional: true },
      "mtu": given?.mtu,
    }];
  });
  return json({ version: 2, ethernets: Object.fromEntries(ethernets) });
}

function fixedSettings({ addresses: [address, ...extra_addresses], gateways, dns }: Assignment): CloudInit {
  const [gateway, extra_gateway] = gateways;
  return { address, extra_addresses, gateway, extra_gateway, ...dns.length > 0 && { dns } };
}

function nicConfig(settings: CloudInit, mac: string, metric: number | undefined): object {
  const chosen = ethernet(settings, mac);
  return {
    ...chosen,
    // systemd-networkd derives the client ID from /etc/machine-id, which a copy shares with its original.
    ...settings.address === undefined && { "dhcp-identifier": "mac" },
    routes: chosen.routes?.map((route) => ({
      ...route,
      metric,
      ...isOutsideSubnets(route.via, settings) && { "on-link": true },
    })),
  };
}

/** The name of a VM with only the characters of RFC 1123 §2.1. */
function hostName(name: string): string {
  return name.replace(/[^A-Za-z0-9.]+/g, "-").replace(/^[.-]+|[.-]+$/g, "") || "vm";
}
