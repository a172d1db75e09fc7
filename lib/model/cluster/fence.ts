// SPDX-License-Identifier: GPL-2.0-or-later
import { type SocketAddress, unbracketed } from "../../std/address.ts";

/** The device that switches a host on and off: its baseboard management controller. */
export interface FenceDevice {
  /** The UUID of the host. */
  readonly host: string;
  /** See {@link deviceAddress} and {@link isPoolDevice}. */
  readonly address: string;
  readonly user: string;
  /** The UUID that the device has to tell for the machine: that of its firmware (SMBIOS). */
  readonly system: string;
  /** For Redfish, one of these two: the SHA-256 of its certificate, or its authority as PEM. */
  readonly fingerprint?: string | undefined;
  readonly authority?: string | undefined;
  /** Whether the host is switched on again after it was fenced. */
  readonly poweron: boolean;
}

/** What a device says of its machine. `changing` is on its way from one to the other. */
export const POWER_STATES = ["on", "off", "changing"] as const;
export type PowerState = (typeof POWER_STATES)[number];

const PORTS = { redfish: 443, ipmi: 623 } as const;
const ADDRESS = /^(redfish|ipmi):\/\/(\[[0-9a-f:.]+\]|[a-z0-9][a-z0-9._-]{0,252})(?::([1-9]\d{0,4}))?$/i;

/** Whether a device is a network pool, which cuts a host off from the storage instead of its power. */
export function isPoolDevice({ address }: Pick<FenceDevice, "address">): boolean {
  return /^rbd:\/\/[\w.-]{1,96}$/.test(address);
}

/** Reads `redfish://HOST[:PORT]` or `ipmi://HOST[:PORT]`. Undefined if the text is neither. */
export function deviceAddress(
  text: string,
): SocketAddress & { readonly protocol: keyof typeof PORTS } | undefined {
  const [, scheme, name, given] = ADDRESS.exec(text) ?? [];
  if (scheme === undefined || name === undefined) return undefined;
  const protocol = scheme.toLowerCase() === "ipmi" ? "ipmi" : "redfish";
  const port = Number(given ?? PORTS[protocol]);
  return port > 65_535 ? undefined : { protocol, hostname: unbracketed(name), port };
}

/**
 * Whether a device means the machine with this UUID. Firmware does not agree on the order of the bytes: RFC
 * 9562 has them as they are written, SMBIOS reverses the first three groups, and IPMI reverses all.
 * @param told 32 hexadecimal digits, with or without dashes
 */
export function isSystem(told: string, uuid: string): boolean {
  const plain = (text: string) => text.replaceAll("-", "").toLowerCase();
  const reversed = (digits: string) => (digits.match(/../g) ?? []).reverse().join("");
  const groups = uuid.split("-").map((group, at) => at < 3 ? reversed(group) : group);
  return [uuid, groups.join(""), reversed(plain(uuid))].map(plain).includes(plain(told));
}
