// SPDX-License-Identifier: GPL-2.0-or-later
import type { FirewallGroup } from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";

export type Rule = FirewallGroup["rules"][number];

/** Reads PROTOCOL[:PORTS][@REMOTE]. The server checks the numbers and the address. */
export function parseRule(direction: Rule["direction"], text: string): Rule {
  const plain = text.trim().toLowerCase().replace(/, +/g, ",");
  const [, protocol, ports, remote] = /^(tcp|udp|icmp|any)(?:[:/]([\d,-]+))?(?:@(.+))?$/.exec(plain) ?? [];
  if (protocol === undefined) {
    const form = "tcp, udp, icmp or any, with optional ports and subnet, as in tcp:80,443@10.0.0.0/8";
    throw new VirtxError("invalid", `A rule must be ${form}; ${JSON.stringify(text)} is not`);
  }
  return {
    direction,
    protocol: protocol as Rule["protocol"],
    ...ports && { ports: ports.split(",") },
    ...remote && { remote },
  };
}

/** The reverse of {@link parseRule}. */
export function ruleText({ protocol, ports, remote }: Rule): string {
  return protocol + (ports ? `:${ports.join()}` : "") + (remote ? `@${remote.toLowerCase()}` : "");
}
