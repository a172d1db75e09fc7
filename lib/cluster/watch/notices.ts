// SPDX-License-Identifier: GPL-2.0-or-later
import type { Health } from "../../diagnostics/health.ts";
import type { HostCondition } from "../../model/api.gen.ts";
import type { Logger } from "../../diagnostics/log.ts";
import type { Member } from "../members/ports.ts";

/** The names of the conditions in {@link Health}. */
const OTHERS = "other hosts";
const ACCUSED = "not answering";
const SERF = "Serf";
const TWINS = "twins";

/** The number of hosts that are named. */
const NAMED_MAX = 10;

/** Dependencies of {@link Notices}. */
export interface NoticesOptions {
  readonly health: Health;
  readonly log: Logger;
  readonly nameOf: (uuid: string) => string;
}

/** Reports hosts that are not in order, in the log and at /readyz. */
export class Notices {
  readonly #o: NoticesOptions;

  constructor(options: NoticesOptions) {
    this.#o = options;
  }

  /** Logs a change of what a host lacks. */
  changed(uuid: string, before: readonly HostCondition[], after: readonly HostCondition[]): void {
    const { log, nameOf } = this.#o;
    const name = nameOf(uuid);
    for (const { part, reason } of lackingIn(before, after)) {
      log.warn("a host is degraded", { host: uuid, name, part, reason });
    }
    for (const { part } of lackingIn(after, before)) {
      log.info("a host is healthy again", { host: uuid, name, part });
    }
  }

  /** Reports what the other hosts lack. It is a single condition, because many can fail together. */
  others(conditions: Iterable<readonly [string, readonly HostCondition[]]>): void {
    const { health, nameOf } = this.#o;
    const told: string[] = [];
    for (const [uuid, all] of conditions) {
      told.push(`host ${nameOf(uuid)} is degraded: ${all.map(({ reason }) => reason).join("; ")}`);
    }
    if (told.length === 0) return void health.clear(OTHERS);
    const more = told.length > NAMED_MAX ? `; so are ${told.length - NAMED_MAX} more` : "";
    const reason = told.sort().slice(0, NAMED_MAX).join(". ") + more;
    health.report(OTHERS, { code: "host_unreachable", reason, elsewhere: true });
  }

  /** Reports the hosts that this one does not answer. */
  accused(hosts: readonly string[]): void {
    const { health, nameOf } = this.#o;
    if (hosts.length === 0) return void health.clear(ACCUSED);
    const names = hosts.map(nameOf).sort().slice(0, NAMED_MAX).join(", ");
    const reason = `virtxd on this host does not answer ${names}: can they reach its port?`;
    health.report(ACCUSED, { code: "host_port_blocked", reason });
  }

  /** Reports the machines that are kept out of the cluster because each has the UUID of another one. */
  twins(members: readonly Pick<Member, "name" | "address">[]): void {
    const { health, log } = this.#o;
    if (members.length === 0) return void health.clear(TWINS);
    const names = members.map(({ name, address }) => `"${name}" at ${address}`).sort().slice(0, NAMED_MAX);
    const reason =
      `kept out of the cluster, because another machine has the same host UUID: ${names.join(", ")}. ` +
      "The log of virtxd there says how to give each one of its own";
    const causes = members.map(({ name, address }) => ({
      key: name,
      reason:
        `"${name}" at ${address} is kept out of the cluster, because another machine has the same host UUID`,
    }));
    if (health.report(TWINS, { code: "host_duplicate", subject: "cluster", reason, causes })) {
      log.warn("a machine is kept out", { reason });
    }
  }

  /** Reports whether this host's Serf agent is away. */
  serf(isAway: boolean): void {
    const { health } = this.#o;
    if (!isAway) return void health.clear(SERF);
    const reason = "Serf's agent on this host is unreachable: other hosts are shown as they were";
    health.report(SERF, { code: "serf_unavailable", reason });
  }
}

/** Returns the conditions of the second list whose part is not in the first. */
function lackingIn(
  first: readonly HostCondition[],
  second: readonly HostCondition[],
): readonly HostCondition[] {
  return second.filter(({ part }) => first.every((other) => other.part !== part));
}
