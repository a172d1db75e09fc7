// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../model/error.ts";
import { NETWORK_NAME } from "../../../model/network.ts";
import { type Rule, type RuleLists, ruleText } from "../model/rules.ts";
import { type Direction, PROTOCOLS } from "../schema/rule_terms.ts";

/** Reads [log:][drop:|reject:]PROTOCOL[:PORTS][@PEER][ # DESCRIPTION]. The server checks the values. */
export function parseRule(direction: Direction, text: string): Rule {
  const comment = text.search(/\s#/);
  const [service = "", ...peer] = (comment < 0 ? text : text.slice(0, comment)).trim().split("@");
  const [, log, action, name, ports] = /^(log[: ])?(?:(allow|drop|reject)[: ])?([a-z]+)(?:[:/]([\d,-]+))?$/
    .exec(service.toLowerCase().replace(/, +/g, ",")) ?? [];
  const protocol = PROTOCOLS.find((one) => one === name);
  if (protocol === undefined || peer[0] === "") {
    const form = `a protocol (${
      PROTOCOLS.join(", ")
    }) with optional ports and peer, as in tcp:80,443@10.0.0.0/8 or drop:any@group:web`;
    throw new VirtxError("invalid", `A rule must be ${form}; ${JSON.stringify(text)} is not`);
  }
  return {
    direction,
    protocol,
    ...ports && { ports: ports.split(",") },
    ...peer.length > 0 && { remote: fullRemote(peer.join("@")) },
    ...log && { log: true },
    ...(action === "drop" || action === "reject") && { action },
    ...comment >= 0 && { description: text.slice(comment + 2).trim() },
  };
}

/** Spells out the short forms of peers: NAME=VALUE is a tag, and a bare name a network. */
export function fullRemote(text: string): string {
  if (text.includes("=")) return `tag:${text.replace(/^tag:/, "")}`;
  const lower = text.toLowerCase();
  return NETWORK_NAME.test(lower) ? `network:${lower}` : lower;
}

/** The reverse of {@link parseRule}. */
export function describedText(rule: Rule): string {
  return ruleText(rule) +
    (rule.description === undefined ? "" : ` # ${rule.description.replace(/\s/g, " ")}`.trimEnd());
}

/** Sorts rules into the API's lists. `deny` is only sent if it matters. */
export function ruleLists(
  all: readonly Rule[],
  old?: RuleLists,
): { readonly rules: readonly Rule[]; readonly deny?: readonly (Rule & { action: "drop" | "reject" })[] } {
  const deny = all.flatMap(({ action, ...rule }) => action ? [{ ...rule, action }] : []);
  return { rules: all.filter(({ action }) => !action), ...(deny.length > 0 || old?.deny) && { deny } };
}

/** Reads PROTOCOL[:PORT], which describes one connection. */
export function parseService(text: string): { readonly protocol: string; readonly port?: number } {
  const [, protocol, port] = /^([a-z]+)(?:[:/](\d+))?$/.exec(text.trim().toLowerCase()) ?? [];
  if (protocol) return { protocol, ...port && { port: Number(port) } };
  throw new VirtxError("invalid", `A service must be like tcp:443 or icmp; ${JSON.stringify(text)} is not`);
}
