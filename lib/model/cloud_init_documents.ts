// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import type { CloudInit, CloudInitName, Vmdef } from "./vm.ts";

/**
 * The NoCloud documents for the `cloud_init` of a definition; none without it. They are JSON, which is YAML,
 * too. cloud-init only acts once for an instance id. So the id changes with the settings, and with the VM.
 */
export function cloudInitDocuments(uuid: string, def: Vmdef): ReadonlyMap<CloudInitName, string> {
  if (def.cloud_init === undefined) return new Map();
  const { user, ssh_keys, packages } = def.cloud_init;
  const json = (value: object) => JSON.stringify(value, undefined, 2) + "\n";
  const settings = json({ user: user && { name: user }, ssh_authorized_keys: ssh_keys, packages });
  const network = networkConfig(def.cloud_init, def.nets[0]?.mac);
  const digest = createHash("sha256").update(settings + json({ network })).digest("hex").slice(0, 8);
  const documents = new Map<CloudInitName, string>([
    ["ci-metadata", json({ "instance-id": `${uuid}-${digest}`, "local-hostname": hostName(def.name) })],
    ["ci-userdata", `#cloud-config\n${settings}`],
  ]);
  return network === undefined ? documents : documents.set("ci-networkconfig", json(network));
}

/** cloud-init's "Networking config Version 2". Without one, it asks for DHCP on the first interface. */
function networkConfig(
  { address, gateway, dns }: CloudInit,
  macaddress: string | undefined,
): object | undefined {
  if (macaddress === undefined || (address === undefined && dns === undefined)) return undefined;
  const first = {
    match: { macaddress },
    ...address === undefined ? { dhcp4: true } : { addresses: [address] },
    routes: gateway && [{ to: gateway.includes(":") ? "::/0" : "0.0.0.0/0", via: gateway }],
    nameservers: dns && { addresses: dns },
  };
  return { version: 2, ethernets: { first } };
}

/** The name of a VM with only the characters of RFC 1123 §2.1. */
function hostName(name: string): string {
  return name.replace(/[^A-Za-z0-9.]+/g, "-").replace(/^[.-]+|[.-]+$/g, "") || "vm";
}
