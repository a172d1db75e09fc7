// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../model/error.ts";
import { Issues } from "../../../model/rules.ts";
import { fullRemote, parseRule } from "./firewall_rules.ts";
import type { Rule } from "../model/rules.ts";
import { Field } from "../../../cli/definition/field.ts";
import { diffFields, type Fields, requireNone } from "../../../cli/apply/kind.ts";
import { Subnet } from "../../../model/definition/subnet.ts";

/** A rule for the API, which checks its values, and its place in the file. */
interface WrittenRule {
  readonly rule: Fields;
  readonly field: string;
}

/** The lists that a group can have, with the default direction of their rules. */
const LISTS = { rules: "in", deny: "in", in: "in", out: "out" } as const;

/**
 * Reads the rules of a firewall group: texts as in `--in tcp:22`, or tables. A table with several subnets
 * becomes a rule for each.
 * @throws VirtxError invalid
 */
export function readRules(fields: Fields): readonly WrittenRule[] {
  const issues = new Issues();
  const rules = Object.entries(LISTS).flatMap(([key, direction]) => {
    const list = new Field(issues, key, fields[key] ?? []);
    return (typeof list.value === "string" ? [list] : list.items() ?? []).flatMap((item) => {
      const found = readRule(item, direction).map((rule): Fields =>
        key === "deny" ? { action: "drop", ...rule } : rule
      );
      if (key === direction && found.some((rule) => rule.direction !== direction)) {
        item.refuse(`has another direction than its list, "${key}"`);
      }
      return found.map((rule) => ({ rule, field: item.name }));
    });
  });
  requireNone(issues.found);
  return rules;
}

/** A group's export with the entries of a file that still hold. Other rules join the lists that it uses. */
export function inListsOf({ rules = [], deny = [], ...rest }: Fields, written: Fields): Fields {
  const left = new Set([rules, deny].flat().map((rule): Fields => Object(rule)));
  const stillHolds = (key: string, entry: unknown): boolean => {
    const meant = readRules({ [key]: [entry] });
    const found = meant.flatMap<Fields>(({ rule }) =>
      left.values().find((one) => diffFields(one, rule).length === 0) ?? []
    );
    if (found.length < meant.length) return false;
    for (const rule of found) left.delete(rule);
    return true;
  };
  const lists: Record<string, unknown[]> = {};
  for (const key of Object.keys(LISTS)) {
    lists[key] = [written[key] ?? []].flat().filter((entry) => stillHolds(key, entry));
  }
  for (const rule of left) {
    const { action = "allow", direction, protocol, ports, ...details } = rule;
    const key = action === "allow" ? "rules" : "deny";
    const service = [protocol, ports].filter(Boolean).join(":");
    if (written[key] && !written[String(direction)]) lists[key]?.push(rule);
    else lists[String(direction)]?.push({ [String(action)]: service, ...details });
  }
  return { ...rest, ...lists };
}

function readRule(item: Field, direction: Rule["direction"]): readonly Fields[] {
  const refuse = (problem: string): never[] => item.refuse(problem) ?? [];
  if (/^\d[\d-]*(@|$)/.test(String(item.value))) {
    return refuse('lacks a protocol; inside [ ], a rule with commas needs quotes: "tcp:80,443"');
  }
  const written: Fields = item.isTable ? Object(item.value) : { allow: item.value };
  const verb = ["drop", "reject"].find((key) => key in written) ?? "allow";
  const { [verb]: text, ...rest } = written;
  let parsed: Fields = { direction };
  try {
    if (text !== undefined) {
      parsed = { ...parseRule(direction, String(text)), ...verb !== "allow" && { action: verb } };
    }
  } catch (error) {
    if (!(error instanceof VirtxError)) throw error;
    return refuse(error.message.replace(/^A rule /, ""));
  }
  const twice = Object.keys(rest).find((key) => key !== "direction" && key in parsed);
  if (twice) return refuse(`has "${twice}" both as a key and in "${verb}"`);
  const { ports, remote, ...rule }: Fields = { ...parsed, ...rest };
  // Leaving it out allows every address, which an empty list cannot have meant.
  if (Array.isArray(remote) && remote.length === 0) return refuse("has an empty list as its remote");
  // YAML reads a single port as a number.
  const common = ports === undefined ? rule : { ...rule, ports: ports && [ports].flat().map(String) };
  return remote === undefined ? [common] : [remote].flat().map((remote) => ({
    ...common,
    remote: typeof remote === "string" && !Subnet.parse(remote) ? fullRemote(remote) : remote,
  }));
}
