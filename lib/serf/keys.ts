// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { INTEGER, mapOf, STRINGS, structReader } from "./structs.ts";

/** What can be done with a key of gossip: all agents learn it, use it for what they send, or forget it. */
export type KeyAction = "install" | "use" | "remove";

/** The answers of all agents to a command about keys (Serf: keyResponse in command/agent/ipc.go). */
export interface KeyAnswers {
  /** How many agents were asked. */
  readonly asked: number;
  /** How many of them have done it. */
  readonly done: number;
  /** What agents have said, by name. */
  readonly messages: ReadonlyMap<string, string>;
  /** How many agents have each key, if they were asked for their keys. */
  readonly keys: ReadonlyMap<string, number>;
}

const readAnswers = structReader("an answer about keys", {
  NumNodes: INTEGER,
  NumResp: INTEGER,
  NumErr: INTEGER,
  Messages: STRINGS,
  Keys: mapOf("a map of numbers", INTEGER),
});

/** Reads the body of an answer to such a command. @throws VirtxError `invalid` */
export function parseKeyAnswers(body: unknown): KeyAnswers {
  const { NumNodes, NumResp, NumErr, Messages, Keys } = readAnswers(body);
  return { asked: NumNodes, done: NumResp - NumErr, messages: Messages, keys: Keys };
}

/** @throws VirtxError unavailable unless all agents have done it */
export function requireAll({ asked, done, messages }: KeyAnswers): void {
  if (done >= asked) return;
  const said = Array.from(messages, ([name, message]) => `${name}: ${message}`).join("; ");
  const why = said === "" ? "the others have not answered" : said;
  throw new VirtxError("unavailable", `only ${done} of ${asked} Serf agents have done it: ${why}`);
}
