// SPDX-License-Identifier: GPL-2.0-or-later
import { Subnet } from "../../../../../model/definition/subnet.ts";
import { actionOf, allRules, type Rule } from "../../../model/rules.ts";
import { namedPeer, PROTOCOL_NUMBERS } from "../../../schema/rule_terms.ts";
import type { Plan } from "../../plan.ts";
import { counterOf, remotesOf } from "../../policy.ts";
import { anyOf, block, ip, LOG_GROUP } from "./syntax.ts";

const LOG_RATE = "2/second burst 20 packets";
/** The agent answers rejected packets, so it has to see more of them. */
const REJECT_RATE = "100/second burst 100 packets";

/** The chain that has a rule. */
export function chainOf(group: string, rule: Rule): string {
  return `${actionOf(rule)}-${rule.direction}-${group}`;
}

/** Passes some packets to the agent, labelled with the name of their counter. */
export function logStatement(counter: string, rate: string = LOG_RATE): string {
  return `limit rate ${rate} log prefix "${counter}" group ${LOG_GROUP} queue-threshold 1`;
}

/** The chains of all groups, with their counters and the sets of their named peers. */
export function groupChains(plan: Plan): readonly string[] {
  const declarations = new Set<string>();
  const sets = new Map<string, string>();
  const chains = new Map<string, string[]>();

  const declareSets = (remotes: readonly string[]): string => {
    const name = `peer${sets.size}`;
    for (const family of [4, 6]) {
      const own = remotes.filter((remote) => remote.includes(":") === (family === 6));
      const elements = anyOf("elements =", own.map((remote) => `${new Subnet(remote)}`), "");
      declarations.add(
        block(`set ${name}v${family}`, [`type ipv${family}_addr; flags interval; auto-merge;`, ...elements]),
      );
    }
    return name;
  };
  const remoteMatches = (rule: Rule): readonly string[] => {
    const field = rule.direction === "in" ? "saddr" : "daddr";
    const remotes = remotesOf(plan, rule);
    if (!remotes) return [""];
    if (!namedPeer(rule.remote)) {
      return remotes.map((text) => new Subnet(text)).map((one) => `${ip(one)} ${field} ${one}`);
    }
    const name = sets.getOrInsertComputed(`${!rule.action} ${rule.remote}`, () => declareSets(remotes));
    return [`ip ${field} @${name}v4`, `ip6 ${field} @${name}v6`];
  };

  for (const group of plan.groups) {
    for (const rule of allRules(group)) {
      const { action, log, protocol, ports = [] } = rule;
      const counter = counterOf(group.name, rule);
      const lines = chains.getOrInsert(chainOf(group.name, rule), []);
      declarations.add(`counter ${counter} { }`);
      for (const remote of remoteMatches(rule)) {
        const numbers = PROTOCOL_NUMBERS[protocol].map(String);
        const match = [remote, ...anyOf("meta l4proto", numbers, ""), ...anyOf("th dport", ports, "")].join(
          " ",
        );
        if (action || log) {
          lines.push(`${match} ${logStatement(counter, action === "reject" ? REJECT_RATE : LOG_RATE)}`);
        }
        lines.push(`${match} counter name "${counter}" ${action ? "drop" : "accept"}`);
      }
    }
  }
  return [...declarations, ...Array.from(chains, ([name, lines]) => block(`chain ${name}`, lines))];
}
