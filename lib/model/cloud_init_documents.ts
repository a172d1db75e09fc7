// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import { parseBackupId } from "./backup.ts";
import { type CloudInstance, gatewaysOf, isOutsideSubnets, staticAddresses } from "./cloud_init.ts";
import type { CloudInit, CloudInitName, Vmdef } from "./vm.ts";

/** The NoCloud documents for the `cloud_init` of a definition, if it has one. JSON is YAML, too. */
export function cloudInitDocuments(
  uuid: string,
  def: Vmdef,
  id = instanceId(uuid, def),
): ReadonlyMap<CloudInitName, string> {
  if (def.cloud_init === undefined) return new Map();
  const documents = new Map<CloudInitName, string>([
    ["ci-metadata", json({ "instance-id": id, "local-hostname": hostName(def.name) })],
    ["ci-userdata", `#cloud-config\n${cloudConfig(def.cloud_init)}`],
  ]);
  const mac = def.nets[0]?.mac;
  return mac === undefined
    ? documents
    : documents.set("ci-networkconfig", networkConfig(def.cloud_init, mac));
}

/**
 * cloud-init provisions a guest once for each instance ID, so the ID changes with the VM and its settings.
 * The hashed text is a stored format: changing it would provision every existing guest again.
 */
export function instanceId(uuid: string, { cloud_init, nets: [nic] }: Vmdef): string {
  if (cloud_init === undefined) return uuid;
  const network = nic && !isPlainDhcp(cloud_init)
    ? { version: 2, ethernets: { first: ethernet(cloud_init, nic.mac) } }
    : undefined;
  const digest = createHash("sha256").update(cloudConfig(cloud_init) + json({ network })).digest("hex");
  return `${uuid}-${digest.slice(0, 8)}`;
}

/** A VM that is restored with its name and MAC addresses is the same machine, despite its new UUID. */
export function inheritedInstance(vm: string, def: Vmdef, old: Vmdef, last: CloudInstance): CloudInstance {
  const identity = ({ name, nets }: Vmdef): string => JSON.stringify([name, nets.map(({ mac }) => mac)]);
  const isRestored = parseBackupId(def.osdisk.backup ?? "")?.vm === last.vm &&
    identity(def) === identity(old);
  // Changed settings need a new instance ID.
  const isUnchanged = def.cloud_init === undefined || last.derived === instanceId(last.vm, def);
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

/** cloud-init's "Networking config Version 2". */
function networkConfig(settings: CloudInit, mac: string): string {
  const chosen = ethernet(settings, mac);
  const nic = {
    ...chosen,
    // systemd-networkd derives the client ID from /etc/machine-id, which a copy shares with its original.
    ...settings.address === undefined && { "dhcp-identifier": "mac" },
    routes: chosen.routes?.map((route) =>
      isOutsideSubnets(route.via, settings) ? { ...route, "on-link": true } : route
    ),
  };
  // Without netplan, old versions of cloud-init take the key for the name of the device.
  return json({ version: 2, ethernets: { [isPlainDhcp(settings) ? "eth0" : "first"]: nic } });
}

/** The name of a VM with only the characters of RFC 1123 §2.1. */
function hostName(name: string): string {
  return name.replace(/[^A-Za-z0-9.]+/g, "-").replace(/^[.-]+|[.-]+$/g, "") || "vm";
}
