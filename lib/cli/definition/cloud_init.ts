// SPDX-License-Identifier: GPL-2.0-or-later
import { gatewaysOf, staticAddresses, unlessEmpty } from "../../model/definition/cloud_init.ts";
import { normaliseCloudInit } from "../../model/definition/normalise.ts";
import type { CloudInit } from "../../model/vm.ts";
import type { Field } from "./field.ts";

const KEYS = {
  user: [],
  ssh_keys: [],
  packages: [],
  address: [],
  gateway: [],
  extra_addresses: [],
  extra_gateway: [],
  dns: [],
} as const;

/** Reads the table `cloud_init` of a definition. */
export function readCloudInit(field: Field | undefined): CloudInit | undefined {
  const table = field?.table(KEYS, "a table such as {user: me, ssh_keys: […]}");
  const text = (key: keyof typeof KEYS) => table?.get(key)?.text();
  const list = (key: keyof typeof KEYS) => table?.get(key)?.items()?.map((item) => item.text());
  return unlessEmpty(normaliseCloudInit({
    user: text("user"),
    // A YAML block ends with a line break, and may hold a whole authorized_keys file.
    ssh_keys: list("ssh_keys")?.flatMap((keys) => keys?.match(/[^\r\n]+/g) ?? keys),
    packages: list("packages"),
    address: text("address"),
    gateway: text("gateway"),
    extra_addresses: list("extra_addresses"),
    extra_gateway: text("extra_gateway"),
    dns: list("dns"),
  }));
}

/** For people. A key is shown by its comment, or by its end. */
export function cloudInitText(settings: CloudInit): string {
  const { user, ssh_keys = [], packages, address, gateway, dns } = settings;
  const keys = ssh_keys.map((key) => key.split(" ").slice(2).join(" ") || `…${key.slice(-8)}`);
  return [
    user && `user ${user}`,
    keys.length > 0 && `keys ${keys.join(" and ")}`,
    packages && `packages ${packages.join(" ")}`,
    address && `address ${staticAddresses(settings).join(" ")}`,
    gateway && `gateway ${gatewaysOf(settings).join(" ")}`,
    dns && `DNS ${dns.join(" ")}`,
  ].filter(Boolean).join(", ");
}
