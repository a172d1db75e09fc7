// SPDX-License-Identifier: GPL-2.0-or-later
import { parseIp } from "../../std/ip.ts";
import type { FieldIssue } from "../error.ts";
import { type Issues, textProblem } from "../rules.ts";
import { allDisks, type CloudInit, type Vmdef } from "../vm.ts";
import { damagedKeyProblem } from "./ssh_key.ts";

/** The cloud-init instance that a VM last booted as. */
export interface CloudInstance {
  /** The UUID of the VM that booted. In a copy that has not, it is the original's. */
  readonly vm: string;
  readonly id: string;
  /** The ID that its definition gave then. `id` differs if the user's meta-data had another one. */
  readonly derived: string;
  readonly isClone: boolean;
}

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
  const { extra_addresses = [], extra_gateway } = cloud_init;
  const check = (holds: boolean, field: string, rule: string) =>
    issues.check(holds, `cloud_init.${field}`, rule);
  check(user === undefined || USER.test(user), "user", "must be the name of an account, such as admin");
  for (const [field, list] of Object.entries({ ssh_keys, packages, dns, extra_addresses })) {
    check(list.length <= CLOUD_INIT_ITEMS_MAX, field, `must be at most ${CLOUD_INIT_ITEMS_MAX}`);
  }
  check(
    ssh_keys.every((key) => PUBLIC_KEY.test(key) && textProblem(key, KEY_MAX) === undefined),
    "ssh_keys",
    "must be public keys, each like the line in id_ed25519.pub",
  );
  check(packages.every((name) => PACKAGE.test(name)), "packages", "must be names of packages");
  check(dns.every((server) => family(server) !== 0), "dns", "must be IP addresses");
  const cidr = "must be an IP address with a prefix length, such as 192.0.2.10/24";
  check(address === undefined || cidrFamily(address) !== 0, "address", cidr);
  check(extra_addresses.every((one) => cidrFamily(one) !== 0), "extra_addresses", cidr);
  check(address !== undefined || extra_addresses.length === 0, "extra_addresses", "needs a first address");
  const families = staticAddresses(cloud_init).map(cidrFamily).filter(Boolean);
  for (const [field, one] of Object.entries({ gateway, extra_gateway })) {
    check(
      !one || families.includes(family(one)),
      field,
      "must be an IP address of the same version as an address",
    );
  }
  check(
    !extra_gateway || gateway !== undefined && family(gateway) !== family(extra_gateway),
    "extra_gateway",
    "must be of another IP version than the first gateway",
  );
  check(nets.length > 0 || address === undefined, "address", "needs a NIC");
}

/** The damaged keys that a VM would gain. Those that it has stay valid, also in a copy or a restored VM. */
export function damagedKeys(def: Vmdef, old: Vmdef | undefined): readonly FieldIssue[] {
  if (!old && allDisks(def).some(({ backup, source }) => backup || source)) return [];
  const gained = def.cloud_init?.ssh_keys?.filter((key) => !old?.cloud_init?.ssh_keys?.includes(key)) ?? [];
  return gained.flatMap((key) => damagedKeyProblem(key) ?? [])
    .map((problem) => ({ field: "cloud_init.ssh_keys", message: `must be whole keys: ${problem}` }));
}

/** The addresses of the first NIC, each with its prefix length. */
export function staticAddresses({ address, extra_addresses = [] }: CloudInit = {}): readonly string[] {
  return address === undefined ? [] : [address, ...extra_addresses];
}

/** The default gateways, at most one for each IP version. */
export function gatewaysOf({ gateway, extra_gateway }: CloudInit = {}): readonly string[] {
  return [gateway, extra_gateway].flatMap((one) => one || []);
}

/** Whether a gateway is in none of the guest's subnets. Linux then only accepts an on-link route. */
export function isOutsideSubnets(gateway: string, settings: CloudInit | undefined): boolean {
  const bits = addressBits(gateway);
  return ![...staticAddresses(settings), "fe80::/10"].some((cidr) => {
    const own = addressBits(cidr);
    return own.length === bits.length && bits.startsWith(own.slice(0, Number(cidr.split("/")[1])));
  });
}

/** An address as binary digits, however it is spelled. A prefix length is ignored. */
export function addressBits(cidr: string): string {
  const [address = ""] = cidr.split("/");
  return parseIp(address)?.toByteArray().map((byte) => byte.toString(2).padStart(8, "0")).join("") ?? "";
}

export function cidrFamily(cidr: string): number {
  const [, host = "", prefix] = /^(.*)\/(\d{1,3})$/.exec(cidr) ?? [];
  return Number(prefix) <= (family(host) === 4 ? 32 : 128) ? family(host) : 0;
}

/** 4, 6, or 0 for a text that is no address. */
export function family(address: string): number {
  const kind = parseIp(address)?.kind();
  return kind === undefined ? 0 : kind === "ipv4" ? 4 : 6;
}

/** Undefined if it says nothing. */
export function unlessEmpty(settings: CloudInit): CloudInit | undefined {
  return Object.keys(settings).length > 0 ? settings : undefined;
}

/** The vendor-data that gives the guest's account a password. JSON is YAML, too. */
export function passwordDocument(password: string): string {
  return `#cloud-config\n${JSON.stringify({ password, chpasswd: { expire: false } })}\n`;
}
