// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { mapOf, STRINGS } from "./structs.ts";

/** What an agent reports about itself. */
export interface AgentStats {
  /** Its node name. */
  readonly name: string;
  /** User events that wait to be gossiped. Beyond some thousands, Serf drops the oldest. */
  readonly queuedEvents: number;
  /** The whole report, by section ("agent", "runtime", "serf", "tags") and name. */
  readonly sections: ReadonlyMap<string, ReadonlyMap<string, string>>;
}

const SECTIONS = mapOf("a map of maps from text to text", STRINGS);

/** Reads the body of `stats`. @throws VirtxError `invalid` */
export function parseStats(body: unknown): AgentStats {
  const sections = SECTIONS.safeParse(body).data;
  if (sections === undefined) {
    throw new VirtxError("invalid", `an answer to stats that is not ${SECTIONS.description}`);
  }
  const name = sections.get("agent")?.get("name");
  if (name === undefined) throw new VirtxError("invalid", "an answer to stats without the agent's name");
  return { name, queuedEvents: Number(sections.get("serf")?.get("event_queue") ?? 0) || 0, sections };
}
