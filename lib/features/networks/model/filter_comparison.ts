// SPDX-License-Identifier: GPL-2.0-or-later
/** Finds connections that one filter blocks and another lets through. */
import { Subnet } from "../../../model/definition/subnet.ts";
import { isSameData } from "../../../std/json.ts";
import type { Filter, FilterRule } from "../schema/protection.ts";
import { PROTOCOLS } from "../schema/rule_terms.ts";
import { portRange } from "./rules.ts";

const PORT_END = 65_536;
/** IPv6 addresses follow those of IPv4 on one line of numbers. */
const IPV6_START = 1n << 32n;
const ADDRESS_END = IPV6_START + (1n << 128n);
/** Keeps a comparison from blocking the daemon for more than a moment. */
const STEPS_MAX = 4_000_000;
const STEPS_PER_PEER = 10;

/** The kinds of rule that match a connection, as bits. */
const OLD_ALLOW = 1;
const OLD_DENY = 2;
const NEW_ALLOW = 4;
const NEW_DENY = 8;
const KINDS = [OLD_ALLOW, OLD_DENY, NEW_ALLOW, NEW_DENY];

/** The first number, and the one after the last. */
type Span<Bound> = readonly [start: Bound, end: Bound];

interface ParsedRule {
  readonly kind: number;
  readonly protocol: string;
  readonly ports: readonly Span<number>[];
  readonly addresses: readonly Span<bigint>[];
  readonly names: readonly string[];
}

/**
 * The services that `next` opens to some peer for which `old` blocks them: "tcp:22", "udp" or "any".
 * A named peer may have any address, so it only equals itself.
 * @returns undefined if the filters differ, and are too large to compare
 */
export function openedServices(old: Filter, next: Filter): readonly string[] | undefined {
  if (isSameData(old, next)) return [];
  const rules = [...parsed(old, OLD_ALLOW, OLD_DENY), ...parsed(next, NEW_ALLOW, NEW_DENY)];
  const services: string[] = [];
  let steps = 0;
  // Here, "any" stands for the protocols that have no name.
  for (const protocol of PROTOCOLS) {
    const own = rules.filter((rule) => rule.protocol === protocol || rule.protocol === "any");
    const ranges = own.flatMap(({ ports }) => ports);
    const bounds = [...new Set([1, PORT_END, ...ranges.flat()])].sort((a, b) => a - b);
    const opened: Span<number>[] = [];
    for (const [at, port] of bounds.slice(0, -1).entries()) {
      const matching = own.filter(({ ports }) => ports.some(([start, end]) => start <= port && port < end));
      steps += ranges.length;
      for (const { addresses, names } of matching) {
        steps += STEPS_PER_PEER * (addresses.length + names.length);
      }
      if (steps > STEPS_MAX) return undefined;
      if (!opensToSomePeer(matching)) continue;
      const adjacent = opened.at(-1)?.[1] === port ? opened.pop() : undefined;
      opened.push([adjacent?.[0] ?? port, bounds[at + 1] ?? PORT_END]);
    }
    services.push(...opened.map((ports) => serviceText(protocol, ports)));
  }
  return services.includes("any") ? ["any"] : services;
}

function parsed({ rules, otherwise }: Filter, allow: number, deny: number): readonly ParsedRule[] {
  const all: readonly FilterRule[] = otherwise === "allow" ? [...rules, { protocol: "any" }] : rules;
  return all.map(({ action, protocol, ports, peers }) => ({
    kind: action ? deny : allow,
    protocol,
    ports: ports?.length ? ports.map(portRange).map(([first, last]) => [first, last + 1]) : [[1, PORT_END]],
    addresses: peers?.flatMap((peer) => Subnet.parse(peer) ?? []).map(spanOf) ?? [[0n, ADDRESS_END]],
    names: peers?.filter((peer) => !Subnet.parse(peer)) ?? [],
  }));
}

function spanOf({ family, first, size }: Subnet): Span<bigint> {
  const start = family === 4 ? first : IPV6_START + first;
  return [start, start + size];
}

/** Two names suffice for an example: one by which it is now allowed, and one by which it was denied. */
function opensToSomePeer(rules: readonly ParsedRule[]): boolean {
  const byName = new Map<string, number>();
  for (const { kind, names } of rules) {
    for (const name of names) byName.set(name, kind | (byName.get(name) ?? 0));
  }
  const named = [...new Set([0, ...byName.values()])];
  return kindsByAddress(rules).some((kinds) =>
    named.some((one) => named.some((other) => isOpened(kinds | one | other)))
  );
}

/** Each combination of kinds that matches some address. */
function kindsByAddress(rules: readonly ParsedRule[]): readonly number[] {
  const edges = rules.flatMap(({ kind, addresses }) =>
    addresses.flatMap(([start, end]) => [{ at: start, kind, change: 1 }, { at: end, kind, change: -1 }])
  ).sort((a, b) => Number(a.at - b.at));
  const depths = new Map<number, number>();
  const found = new Set<number>();
  let position = 0n;
  for (const { at, kind, change } of edges) {
    if (at > position) found.add(KINDS.reduce((kinds, one) => depths.get(one) ? kinds | one : kinds, 0));
    position = at;
    depths.set(kind, (depths.get(kind) ?? 0) + change);
  }
  if (position < ADDRESS_END) found.add(0);
  return [...found];
}

function isOpened(kinds: number): boolean {
  return (kinds & (NEW_ALLOW | NEW_DENY)) === NEW_ALLOW && (kinds & (OLD_ALLOW | OLD_DENY)) !== OLD_ALLOW;
}

function serviceText(protocol: string, [start, end]: Span<number>): string {
  if (start === 1 && end === PORT_END) return protocol;
  return `${protocol}:${start}${end > start + 1 ? `-${end - 1}` : ""}`;
}
