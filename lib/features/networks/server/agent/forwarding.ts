// SPDX-License-Identifier: GPL-2.0-or-later
import { BRIDGE_PREFIX, bridgeOf } from "../../../../model/network.ts";
import type { Network } from "../../schema/networks.ts";
import { output, TOOLS } from "../tools.ts";
import { LIBVIRT_PREFIX, type TransitLimits } from "./transit_limits.ts";

const IPV4 = "net.ipv4.ip_forward", IPV6 = `${keyOf("all")}.forwarding`;

/** Turns on the forwarding that these networks need. Returns whether guests can leave by IPv6. */
export async function enableForwarding(
  networks: readonly Network[],
  limits: TransitLimits,
): Promise<boolean> {
  const bridges = networks.filter(({ subnet6 }) => subnet6).map(({ name }) =>
    `${keyOf(bridgeOf(name))}.forwarding`
  );
  const now = await sysctl(IPV4, IPV6, ...bridges);
  if (now.get(IPV4) === "0") {
    await limits.impose("ip");
    await sysctl(`${IPV4}=1`);
  }
  if (!bridges.some((key) => now.has(key))) return false;
  if (!/^default/m.test(await output(TOOLS.ip, "-6", "route", "show", "default"))) return false;
  // Guests drop a default route whose gateway does not call itself a router.
  const off = [IPV6, ...bridges].filter((key) => now.get(key) === "0");
  if (off.includes(IPV6)) await limits.impose("ip6");
  if (off.length > 0) await enableIpv6(off);
  return true;
}

/** Undoes {@link enableForwarding}. It stays on for libvirt's networks, which need it too. */
export async function endForwarding(limits: TransitLimits, devices: readonly string[]): Promise<void> {
  const isNeeded = devices.some((name) => name.startsWith(LIBVIRT_PREFIX));
  for (const family of await limits.inForce()) {
    if (!isNeeded) await sysctl(`${family === "ip" ? IPV4 : IPV6}=0`);
    await limits.lift(family);
  }
}

/**
 * Setting any of these keys deletes the routes from router advertisements, except where accept_ra is 2. "all"
 * also makes each device a router, which ignores further ones. NAT does not need that, so it is undone.
 */
async function enableIpv6(keys: readonly string[]): Promise<void> {
  const now = await sysctl("--all", "--pattern", "^net.ipv6.conf.*[.](forwarding|accept_ra)$");
  const theirs = (setting: string, value: string): readonly string[] =>
    [...now.keys()].filter((key) =>
      key.endsWith(setting) && now.get(key) === value && key !== IPV6 && !key.startsWith(keyOf(BRIDGE_PREFIX))
    );
  const listening = theirs(".accept_ra", "1"), hosts = theirs(".forwarding", "0");
  // The host keeps its routes wherever this is interrupted.
  for (const [some, value] of [[listening, 2], [keys, 1], [hosts, 0], [listening, 1]] as const) {
    if (some.length > 0) await sysctl(...some.map((key) => `${key}=${value}`));
  }
}

function keyOf(device: string): string {
  return `net.ipv6.conf.${device.replaceAll(".", "/")}`;
}

/** Unknown keys are ignored, because taps come and go. */
async function sysctl(...args: string[]): Promise<ReadonlyMap<string, string>> {
  const lines = (await output(TOOLS.sysctl, "--ignore", ...args)).matchAll(/^(\S+) = (.*)$/gm);
  return new Map(lines.map(([, key = "", value = ""]) => [key, value]));
}
