// SPDX-License-Identifier: GPL-2.0-or-later
/** A firewall rule as the controls of its row show it. Unlike a Rule, it may be half-finished. */
import { parseRule } from "../cli/firewall_rules.ts";
import type { Rule } from "../model/rules.ts";
import type { Direction } from "../schema/rule_terms.ts";

export const PEER_KINDS = {
  any: "Anywhere",
  address: "Address",
  network: "Network",
  group: "Group",
  set: "Address set",
  tag: "Tag",
} as const;

export interface RuleRow {
  readonly action: string;
  readonly protocol: string;
  readonly ports: string;
  /** A key of {@link PEER_KINDS}. */
  readonly kind: string;
  readonly peer: string;
  readonly log: boolean;
  readonly description: string;
}

export const NEW_RULE: RuleRow = {
  action: "allow",
  protocol: "tcp",
  ports: "",
  kind: "any",
  peer: "",
  log: false,
  description: "",
};

export function hasPorts(protocol: string): boolean {
  return ["tcp", "udp", "sctp"].includes(protocol);
}

/** @param line as {@link lineOf} or the CLI writes it */
export function rowOf(line: string): RuleRow {
  const [text = "", description = ""] = line.split(/\s#(.*)/);
  const [service = "", remote] = text.split(/@(.*)/);
  const [, log, action = "allow", protocol = "", ports = ""] = /^(log:)?(?:(drop|reject):)?([a-z]*):?(.*)/
    .exec(service) ?? [];
  const [, kind = "address", peer = ""] = /^(?:(network|group|set|tag):)?(.*)/.exec(remote ?? "") ?? [];
  return {
    action,
    protocol,
    ports: ports.replaceAll(",", ", "),
    kind: remote === undefined ? "any" : kind,
    peer,
    log: log !== undefined,
    description: description.trim(),
  };
}

/** No text in one control can become a part of the rule that belongs to another. */
export function lineOf({ action, protocol, ports, kind, peer, log, description }: RuleRow): string {
  const ranges = ports.replace(/\s*-\s*/g, "-").split(/[\s,]+/).filter(Boolean).join();
  const service = [
    log && "log",
    action !== "allow" && action,
    protocol,
    hasPorts(protocol) && ranges.replace(/[^\d,-]/g, "?"),
  ].filter(Boolean).join(":");
  const name = peer.trim().replace(/\s(?=#)/g, "?");
  const remote = kind === "any" ? "" : kind === "address" ? `@${name}` : `@${kind}:${name}`;
  return service + remote + (description.trim() && ` # ${description.trim()}`);
}

/** @throws Error which names the row that is incomplete */
export function rulesIn(direction: Direction, lines: readonly string[]): readonly Rule[] {
  return lines.map((line, at) => {
    const { ports, kind, peer } = rowOf(line);
    if (ports.includes("?")) throw new Error(`Rule ${at + 1} needs ports such as 80, 443 or 8000-8080`);
    if (kind !== "any" && peer === "") {
      throw new Error(`Rule ${at + 1} needs a ${direction === "in" ? "source" : "destination"}`);
    }
    return parseRule(direction, line);
  });
}
