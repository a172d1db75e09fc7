// SPDX-License-Identifier: GPL-2.0-or-later
import { type Issues, textProblem } from "./rules.ts";
import type { Vmdef } from "./vm.ts";

/** The most items in each list of `cloud_init`. */
export const CLOUD_INIT_ITEMS_MAX = 32;
const KEY_MAX = 4_096;

/** The names that useradd(8) accepts everywhere. */
const USER = /^[a-z_][a-z0-9_.-]{0,31}$/;
/** The type and the body of a public key, as OpenSSH writes them. A private key is no such line. */
const PUBLIC_KEY = /^(ssh|ecdsa|sk)-[\w@.-]+ [A-Za-z0-9+/]+={0,2}( |$)/;
const PACKAGE = /^\w[\w.+:=~-]{0,127}$/;

/** Checks the `cloud_init` of a definition. */
export function validateCloudInit(issues: Issues, { cloud_init = {}, nets }: Vmdef): void {
  const { user, ssh_keys = [], packages = [], address, gateway, dns = [] } = cloud_init;
  const check = (holds: boolean, field: string, rule: string) =>
    issues.check(holds, `cloud_init.${field}`, rule);
  check(user === undefined || USER.test(user), "user", "must be the name of an account, such as admin");
  for (const [field, list] of Object.entries({ ssh_keys, packages, dns })) {
    check(list.length <= CLOUD_INIT_ITEMS_MAX, field, `must be at most ${CLOUD_INIT_ITEMS_MAX}`);
  }
  check(
    ssh_keys.every((key) => PUBLIC_KEY.test(key) && textProblem(key, KEY_MAX) === undefined),
    "ssh_keys",
    "must be public keys, each like the line in id_ed25519.pub",
  );
  check(packages.every((name) => PACKAGE.test(name)), "packages", "must be names of packages");
  check(dns.every((server) => family(server) !== 0), "dns", "must be IP addresses");
  const [, host = "", prefix] = /^(.*)\/(\d{1,3})$/.exec(address ?? "") ?? [];
  check(
    address === undefined || (family(host) !== 0 && Number(prefix) <= (family(host) === 4 ? 32 : 128)),
    "address",
    "must be an IP address with the length of its prefix, such as 192.0.2.10/24",
  );
  check(
    gateway === undefined || (family(gateway) !== 0 && family(gateway) === family(host)),
    "gateway",
    "must be an IP address of the same kind as the address",
  );
  check(nets.length > 0 || address === undefined, "address", "needs a NIC");
}

/** 4, 6, or 0 for a text that is no address. A zone only has a meaning on one machine. */
function family(address: string): number {
  // Browsers run this as well, and have no node:net. A URL has an IPv4 address only in its usual form.
  if (/^\d+(\.\d+){3}$/.test(address)) return URL.parse(`http://${address}`)?.hostname === address ? 4 : 0;
  return /^[\da-f:.]+$/i.test(address) && URL.canParse(`http://[${address}]`) ? 6 : 0;
}
