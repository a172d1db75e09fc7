// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { type Member, parseMember } from "./member.ts";
import { BYTES, INTEGER, ITEMS, STRING, structReader } from "./structs.ts";

const CHANGES = ["join", "leave", "failed", "update", "reap"] as const;

/**
 * `update` means that tags or address changed, `reap` that a member that left or failed long ago is
 * forgotten.
 */
export type MemberChange = (typeof CHANGES)[number];

/**
 * Members changed. The agent collects changes for 1 to 3 s and only reports the last one of each member. For
 * example, a member that failed, came back and set its tags is reported as `update`. Only the status of each
 * member counts.
 */
export interface MembersEvent {
  readonly kind: "members";
  readonly change: MemberChange;
  readonly members: readonly Member[];
}

/** A user event from any member of the cluster, including this host. Name and payload are untrusted. */
export interface UserEvent {
  readonly kind: "user";
  readonly name: string;
  readonly payload: Uint8Array;
  /** Serf's Lamport time. It is greater than that of every event that the sender had seen. */
  readonly lTime: number;
}

/** The events in an agent's stream. */
export type StreamedEvent = MembersEvent | UserEvent;

/**
 * Events of the cluster and of the connection to the agent. There are no others between `disconnected` and
 * `connected`.
 */
export type SerfEvent =
  | StreamedEvent
  /** The agent is back and has our tags. Changes in the meantime must be requested. */
  | { readonly kind: "connected" }
  | { readonly kind: "disconnected"; readonly reason: string };

const readType = structReader("an event", { Event: STRING });
const readUserEvent = structReader("an event", { Name: STRING, Payload: BYTES, LTime: INTEGER });
const readMembersEvent = structReader("an event", { Members: ITEMS });

/**
 * Reads a record of the stream. Undefined for queries, which virtxd does not use.
 * @throws VirtxError `invalid`
 */
export function parseEvent(record: unknown): StreamedEvent | undefined {
  const type = readType(record).Event;
  if (type === "query") return undefined;
  if (type === "user") {
    const { Name, Payload, LTime } = readUserEvent(record);
    return { kind: "user", name: Name, payload: Payload, lTime: LTime };
  }
  const change = CHANGES.find((known) => type === `member-${known}`);
  if (change === undefined) throw new VirtxError("invalid", `an event of unknown type`);
  return { kind: "members", change, members: readMembersEvent(record).Members.map(parseMember) };
}
