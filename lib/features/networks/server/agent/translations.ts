// SPDX-License-Identifier: GPL-2.0-or-later
import { isInAny, subnetsOf } from "../../model/addresses.ts";
import { isWildcard, targetPorts } from "../../model/forwards.ts";
import { portRange } from "../../model/rules.ts";
import { PROTOCOL_NUMBERS } from "../../schema/rule_terms.ts";
import type { Endpoint, Flow } from "../kernel/conntrack.ts";
import type { Plan, PlannedForward } from "../plan.ts";
import { type Target, targetsOf } from "./rules/nat.ts";
import { isRelayed } from "./rules/relay.ts";

export function translationKey(
  { network, index, protocol, listen, ports, target_port }: PlannedForward,
): string {
  return [network, index, protocol, listen, ports, target_port].join();
}

/** Compares connections with the port forwards. An administrator's own DNAT is none of its business. */
export class Translations {
  readonly #current: TargetIndex;
  readonly #retired: TargetIndex;
  readonly #added: TargetIndex;
  readonly #overlays: readonly string[];
  readonly #own: ReadonlySet<string>;
  readonly #members: ReadonlySet<string | null>;

  /**
   * @param own the host's addresses
   * @param added the plan's new forwards
   */
  constructor(
    { networks, forwards, retired, hosts }: Plan,
    own: readonly string[],
    added?: Plan["forwards"],
  ) {
    this.#added = new TargetIndex(targetsOf(networks, added));
    this.#current = new TargetIndex(targetsOf(networks, forwards));
    this.#retired = new TargetIndex(targetsOf(networks, retired));
    this.#overlays = networks.filter(({ driver }) => driver === "overlay").flatMap(subnetsOf).map(String);
    this.#own = new Set(own.filter((one) => !isInAny(one, ["127.0.0.0/8", "::1", ...this.#overlays])));
    this.#members = new Set(Object.values(hosts));
  }

  /** The deleted or changed forward that a connection still goes through. */
  formerForward({ protocol, destination, natDestination }: Flow): Target | undefined {
    return this.#former(protocol, destination, natDestination);
  }

  /** Whether a connection keeps a client from where the forwards lead now. */
  isStale(flow: Flow): boolean {
    const { protocol, source, destination, natSource, natDestination } = flow;
    if (flow.zone !== 0) return false;
    if (!isSame(destination, natDestination)) return this.formerForward(flow) !== undefined;
    if (isRelayed(flow.mark)) {
      return this.#retired.reaches(protocol, destination) && !this.#current.reaches(protocol, destination);
    }
    const isMissed = this.#current.at(protocol, destination).some(({ listen }) =>
      !isWildcard(listen) || this.#own.has(destination.address) ||
      this.#members.has(destination.address) && isInAny(source.address, this.#overlays)
    );
    if (isMissed || isSame(source, natSource)) return isMissed;
    // The guest's replies to a forwarded client would have the same addresses and ports.
    if (this.#added.reaches(protocol, source)) return true;
    // A guest has spoken first from that port of the host, so the client's packets count as replies.
    return this.#former(protocol, natSource, source) !== undefined ||
      this.#current.at(protocol, natSource).some((target) => !leadsTo(target, natSource, source));
  }

  #former(protocol: number, outside: Endpoint, inside: Endpoint): Target | undefined {
    const find = (index: TargetIndex): Target | undefined =>
      index.at(protocol, outside).findLast((target) => leadsTo(target, outside, inside));
    return find(this.#current) ? undefined : find(this.#retired);
  }
}

class TargetIndex {
  readonly #byAddress: ReadonlyMap<string, readonly Target[]>;
  readonly #ranges: readonly { readonly target: Target; readonly range: readonly [number, number] }[];

  constructor(targets: readonly Target[]) {
    this.#byAddress = Map.groupBy(targets, ({ address }) => address);
    this.#ranges = targets.map((target) => ({ target, range: portRange(target.ports) }));
  }

  /** Those that listen there, provided that the address is a host's. */
  at(protocol: number, { address, port }: Endpoint): readonly Target[] {
    return this.#ranges.filter(({ target, range }) =>
      range[0] <= port && port <= range[1] && PROTOCOL_NUMBERS[target.protocol][0] === protocol &&
      address.includes(":") === (target.subnet.family === 6) &&
      (isWildcard(target.listen) || isInAny(address, [target.listen]))
    ).map(({ target }) => target);
  }

  reaches(protocol: number, { address, port }: Endpoint): boolean {
    return (this.#byAddress.get(address) ?? []).some((target) => {
      const [first, last] = portRange(targetPorts(target));
      return PROTOCOL_NUMBERS[target.protocol][0] === protocol && first <= port && port <= last;
    });
  }
}

function leadsTo({ address, ports, target_port }: Target, outside: Endpoint, inside: Endpoint): boolean {
  const shift = target_port && target_port - portRange(ports)[0];
  return isSame(inside, { address, port: outside.port + shift });
}

function isSame(one: Endpoint, other: Endpoint): boolean {
  return one.address === other.address && one.port === other.port;
}
