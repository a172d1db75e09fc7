// SPDX-License-Identifier: GPL-2.0-or-later
import { ipText } from "./address.ts";
import { BYTES, INTEGER, ITEMS, STRING, STRINGS, structReader } from "./structs.ts";

const STATUSES = ["none", "alive", "leaving", "left", "failed"] as const;

/** The state of a member. `left` means that it left on purpose, `failed` that it disappeared. */
export type MemberStatus = (typeof STATUSES)[number];

/** A member of the Serf cluster. Everything but the status comes from its own agent and is untrusted. */
export interface Member {
  /** The agent's node name, unique in the cluster. */
  readonly name: string;
  /** IPv4 or IPv6 as text, or "" if it has none. */
  readonly address: string;
  /** The port of Serf itself, not of any service. */
  readonly port: number;
  readonly status: MemberStatus;
  readonly tags: ReadonlyMap<string, string>;
}

const readMembers = structReader("an answer to members", { Members: ITEMS });
const readMember = structReader("a member", {
  Status: STRING,
  Name: STRING,
  Addr: BYTES,
  Port: INTEGER,
  Tags: STRINGS,
});

/** Reads the body of `members`. @throws VirtxError `invalid` */
export function parseMembers(body: unknown): Member[] {
  return readMembers(body).Members.map(parseMember);
}

/** @throws VirtxError `invalid` */
export function parseMember(value: unknown): Member {
  const { Status, Name, Addr, Port, Tags } = readMember(value);
  const status = STATUSES.find((known) => known === Status) ?? "none";
  return { name: Name, address: ipText(Addr), port: Port, status, tags: Tags };
}
