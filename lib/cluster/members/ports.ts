// SPDX-License-Identifier: GPL-2.0-or-later
import type { SerfEvent } from "../../serf/events.ts";
import type { Member } from "../../serf/member.ts";
import type { OriginState, Vector, Want } from "../../wire/origins.ts";

export type { SerfEvent } from "../../serf/events.ts";
export type { Member } from "../../serf/member.ts";

/** The operations of a Serf agent that the cluster uses. */
export interface SerfPort {
  readonly connected: boolean;
  /** Ends when the connection is closed. */
  readonly events: AsyncIterable<SerfEvent>;
  members(): Promise<readonly Member[]>;
  /** The agent itself. */
  self(): Promise<Member>;
  /** Adds tags to those of the agent, and removes others. */
  setTags(tags: Readonly<Record<string, string>>, remove?: readonly string[]): Promise<void>;
  /** Broadcasts an event to all agents, including this one. Events are not coalesced. */
  userEvent(name: string, payload: Uint8Array): Promise<void>;
}

/** Another host, and how to reach it. */
export interface Peer {
  readonly uuid: string;
  /** The name of its Serf node, for messages. */
  readonly name: string;
  /** An IPv4 or IPv6 address from Serf. */
  readonly address: string;
  /** The port of its API. */
  readonly port: number;
  /** The port where it serves other hosts by mutual TLS. Undefined if it is not secured. */
  readonly hostPort?: number | undefined;
  /** Whether it has the cluster's authority. */
  readonly isSigner?: boolean | undefined;
  /** When its certificate expired, in UTC milliseconds. Undefined while that is valid. */
  readonly expired?: number | undefined;
  /** Whether it runs the Go prototype, which answers none of the requests below. */
  readonly prototype: boolean;
  /** Whether its virtxd is older than the previous release. It gets no requests: see version_gate.ts. */
  readonly isTooOld?: boolean | undefined;
  /** What it can do, by name: see model/cluster/capabilities.ts. */
  readonly capabilities: ReadonlySet<string>;
  /** Whether it listens on no address that others can reach. */
  readonly closed?: boolean | undefined;
  /** The id of its storage. Undefined until the host knows it. */
  readonly storage?: string | undefined;
  /** The version of virtxd. Undefined if the host does not announce it. */
  readonly version?: string | undefined;
}

/** Requests between hosts. All reject with a VirtxError, also when they are aborted. */
export interface PeerPort {
  /** The versions of all states that the peer has. Undefined if their digest is `known`. */
  vector(peer: Peer, known: string, signal: AbortSignal): Promise<Vector | undefined>;
  /** The requested states, without those that the peer does not know. */
  states(peer: Peer, wants: readonly Want[], signal: AbortSignal): Promise<readonly OriginState[]>;
  /**
   * Resolves if the peer answers at all, with its time in UTC milliseconds. The prototype answers
   * without a time.
   */
  probe(peer: Peer, signal: AbortSignal): Promise<number | undefined>;
}
