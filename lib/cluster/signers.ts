// SPDX-License-Identifier: GPL-2.0-or-later
import { HostState } from "../model/enums.ts";
import type { Cluster } from "./cluster.ts";
import type { Peer } from "./members/ports.ts";

export interface SignersOptions {
  /** Without the hosts that were removed. */
  readonly cluster: Pick<Cluster, "hosts" | "conditionsOf">;
  readonly self: string;
  /** The holders by seniority. Undefined while the stored access list names none. */
  readonly holders: () => readonly string[] | undefined;
}

/** Chooses among the hosts that announce the CA key. */
export class Signers {
  readonly #o: SignersOptions;

  constructor(options: SignersOptions) {
    this.#o = options;
  }

  /** Their UUIDs, whether or not they are active or listed as holders. */
  get announced(): readonly string[] {
    return [...this.#o.cluster.hosts()].filter(({ peer }) => peer.isSigner).map(({ peer }) => peer.uuid);
  }

  /** The active ones in the order in which to try them, which is the same on all hosts. */
  get ranked(): readonly Peer[] {
    const cost = ({ uuid }: Peer) => Number(this.isImpaired(uuid));
    return this.#active().filter(({ isTooOld }) => !isTooOld).toSorted((a, b) => cost(a) - cost(b));
  }

  get others(): readonly Peer[] {
    return this.ranked.filter(({ uuid }) => uuid !== this.#o.self);
  }

  /**
   * Whether this host drives rotations. They need all hosts alive in Serf, and then all agree on the leader.
   * Probes do not count here, since two hosts can each find the other down.
   */
  get leads(): boolean {
    const [first] = this.#active();
    return first === undefined || first.uuid === this.#o.self;
  }

  /** Where to send work that one holder should do. Undefined if that is this host, or there is none. */
  get first(): string | undefined {
    const uuid = this.ranked[0]?.uuid;
    return uuid === this.#o.self ? undefined : uuid;
  }

  /**
   * Likewise for work that any holder but `except` can do. This host is preferred, and then the newest
   * release, since an older one applies its own defaults to scopes, teams and revocations.
   */
  any(except?: string): string | undefined {
    const { self } = this.#o;
    const cost = ({ uuid }: Peer): number => Number(this.isImpaired(uuid));
    const all = this.ranked.toSorted((a, b) => cost(a) - cost(b) || newestFirst(a, b))
      .map(({ uuid }) => uuid)
      .filter((uuid) => uuid !== except);
    return all[0] === self || (all.includes(self) && !this.isImpaired(self)) ? undefined : all[0];
  }

  /** Whether a host lacks something that signing needs. */
  isImpaired(host: string): boolean {
    return this.#o.cluster.conditionsOf(host).some(({ part }) => part === "virtxd" || part === "storage");
  }

  #active(): readonly Peer[] {
    const holders = this.#o.holders();
    const seniority = ({ uuid }: Peer) => holders?.indexOf(uuid) ?? 0;
    return [...this.#o.cluster.hosts()]
      .filter(({ peer, cstate }) => peer.isSigner && cstate === HostState.active)
      .map(({ peer }) => peer)
      .filter((peer) => seniority(peer) >= 0)
      .sort((a, b) => seniority(a) - seniority(b) || (a.uuid < b.uuid ? -1 : 1));
  }
}

function newestFirst(one: Peer, other: Peer): number {
  return (other.version ?? "").localeCompare(one.version ?? "", "en", { numeric: true });
}
