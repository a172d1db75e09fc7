// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../cluster/cluster.ts";
import type { HostEntry, Inventory } from "../../cluster/inventory/inventory.ts";
import type { Peer } from "../../cluster/members/ports.ts";
import { enumName, HostState } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import { virtxdAway } from "../../model/cluster/host_condition.ts";
import type { Principal } from "../../model/access/principal.ts";
import { type MessageLike, msg, safe } from "../../model/message.ts";
import type { PeerClient } from "../../peers/peer_client.ts";
import { unlessUnsure, type Unsure } from "./unsure.ts";

/** What to do about a host that Serf has forgotten. */
const GONE =
  msg`Serf no longer knows it; start Serf and virtxd there, or, if you are sure that it will not come
    back, take over its VMs with [virtx vm register --host]`;

/** After this time, other hosts have checked again whether virtxd on a host is back. */
const AWAY_RETRY_S = 5;

/** The other hosts, and the client for them. */
export interface OtherHosts {
  /** Membership and addresses come from Serf, never from a record that a host has sent. */
  readonly cluster: Pick<
    Cluster,
    "member" | "vector" | "states" | "catchUp" | "staleSince" | "misunderstood" | "unsure"
  >;
  readonly client: PeerClient;
}

export interface ForwardTargetsOptions {
  readonly inventory: Inventory;
  /** Undefined if this host is alone. */
  readonly others: OtherHosts | undefined;
  /** Why a host may exist that this one does not know yet. */
  readonly unsure: Unsure;
}

/** The hosts that requests can be forwarded to. */
export class ForwardTargets {
  readonly #o: ForwardTargetsOptions;

  constructor(options: ForwardTargetsOptions) {
    this.#o = options;
  }

  /**
   * The host, if it is active and virtxd answers there.
   * @param what is to be done, for the message: 'start VM "web"'
   * @param principal who wants that
   * @throws VirtxError host_unavailable; no_such_host, unless this host may not know all hosts yet
   */
  require(
    uuid: string,
    what: MessageLike,
    principal?: Principal,
  ): { readonly peer: Peer; readonly client: PeerClient } {
    const { others, inventory, unsure } = this.#o;
    const member = others?.cluster.member(uuid);
    const host = inventory.host(uuid);
    if (others && member?.cstate === HostState.active) {
      const away = virtxdAway(host?.conditions);
      if (away === undefined) return { peer: member.peer, client: others.client };
      const why = msg`host "${member.peer.name}" is active, but ${safe(away.reason)}`;
      throw new VirtxError("host_unavailable", msg`Cannot ${what}: ${why}`, { retryAfterS: AWAY_RETRY_S });
    }
    const name = host?.def.name ?? member?.peer.name;
    const isGone = others !== undefined && member === undefined && name !== undefined;
    if (isGone) {
      throw new VirtxError("host_unavailable", msg`Cannot ${what}: host "${name}" is gone: ${GONE}`);
    }
    if (name === undefined) {
      const unknown = msg`Cannot ${what}: there is no such host (${uuid})`;
      throw unlessUnsure(new VirtxError("no_such_host", unknown), unsure, principal);
    }
    const state = member?.cstate ?? host?.cstate;
    const why = state === undefined || state === HostState.active
      ? ""
      : msg` but ${safe(enumName(HostState, state))}`;
    throw new VirtxError(
      "host_unavailable",
      msg`Cannot ${what}: host "${name}" is not active${why}; start Serf and virtxd there`,
    );
  }

  /**
   * A signal that aborts when the host fails. Without it, a dead connection would stay silent until the
   * deadline.
   * @param what is done there, for the message
   * @param o.isChange whether the host may have changed something, although it does not answer
   */
  whileActive(
    { uuid, name }: Peer,
    what: MessageLike,
    { isChange }: { readonly isChange: boolean },
  ): { readonly signal: AbortSignal } & Disposable {
    const ended = new AbortController();
    const host = (changed: string, entry: HostEntry | undefined) => {
      if (changed !== uuid || (entry?.cstate === HostState.active && !virtxdAway(entry.conditions))) return;
      const end = entry?.cstate === HostState.active
        ? msg`no longer answers`
        : msg`failed before it answered`;
      const why = msg`host "${name}" ${end}${safe(isChange ? ", so the outcome is unknown" : "")}`;
      ended.abort(new VirtxError("host_unavailable", msg`Cannot ${what}: ${why}`));
    };
    const watch = this.#o.inventory.watch({ host });
    return { signal: ended.signal, [Symbol.dispose]: () => watch[Symbol.dispose]() };
  }
}
