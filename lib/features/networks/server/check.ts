// SPDX-License-Identifier: GPL-2.0-or-later
import type { Network } from "../schema/networks.ts";
import { VXLAN_PORT } from "./plan.ts";

/** A failed path, or a host that could not take part. Hosts are given by name. */
export interface Finding {
  readonly from: string;
  /** Empty if it is about one host. */
  readonly to: string;
  readonly cause: "host" | "blocked" | "vlan" | "link" | "mtu";
  readonly message: string;
}

/**
 * Explains which test frames got lost.
 * @param heard by host UUID: the largest frame that it got from each other one
 */
export function judge(
  { driver, vlan, mtu }: Network,
  heard: ReadonlyMap<string, Readonly<Record<string, number>>>,
  nameOf: (host: string) => string,
): { readonly findings: readonly Finding[]; readonly isolated: readonly string[] } {
  const hosts = [...heard.keys()].sort(),
    size = (from: string, to: string): number => heard.get(to)?.[from] ?? 0;
  const alone = hosts.filter((one) => !hosts.some((other) => size(one, other) && size(other, one)));
  // If no pair works, nothing shows which host is at fault.
  const isolated = alone.length < hosts.length ? alone : [];
  const findings = hosts.flatMap((from) =>
    hosts.filter((to) => to !== from && size(from, to) < mtu).map((to): Finding => {
      const pair = { from: nameOf(from), to: nameOf(to) };
      if (size(from, to) > 0) {
        const overhead = driver === "overlay" ? " plus VXLAN's 50 (IPv6: 70)" : "";
        const message = `only small frames arrive: the path's MTU is below ${mtu}${overhead}`;
        return { ...pair, cause: "mtu", message };
      }
      const blamed = [from, to].filter((host) => isolated.includes(host));
      const where = blamed.map(nameOf).join(" and ") || `${pair.from} or ${pair.to}`;
      const [cause, why] = ({
        overlay: ["blocked", `UDP port ${VXLAN_PORT} is blocked at ${where}, or on the way`],
        vlan: ["vlan", `VLAN ${vlan} is missing on the switch port of ${where}`],
        bridge: ["link", `the bridge of ${where} is not on the same segment`],
      } as const)[driver];
      return { ...pair, cause, message: `no frames arrive: ${why}` };
    })
  );
  return { findings, isolated };
}
