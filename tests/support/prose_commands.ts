// SPDX-License-Identifier: GPL-2.0-or-later
/** Finds the commands in a text that declares none. The tests of messages search the source with it. */
import { Message, type MessageCommand, type MessageLike } from "../../lib/model/message.ts";
import { REMEDY_ACTIONS } from "../../lib/model/remedies/actions.ts";
import { quotedIn } from "../../lib/model/quoted_text.ts";

/** The words with which a sentence goes on after a command. */
const PROSE: readonly string[] =
  ("adds again and at can clears defines deletes does ends first for frees has is keeps lets lists " +
    "makes moves on or puts replaces sets shows takes there to drops virtx").split(" ");
const COMMAND_NAMES = Object.keys(REMEDY_ACTIONS).map((action) => action.replace(/ --.*/, ""))
  .sort((a, b) => b.length - a.length);
/** Punctuation is part of a word only in its middle, as in `lan,mac=52:54:00:00:00:01`. */
const WORD = `<[a-z ]+>|[^\\s;()"]*[^\\s;()",.:]`;
const COMMAND = new RegExp(
  `(?<![\\w/.-])virtx (?:${COMMAND_NAMES.join("|")})(?![\\w-])` +
    `(?: (?!(?:${PROSE.join("|")})[.,:]?(?![^\\s;)"]))(?:${WORD}))*`,
  "g",
);
const AT_REMOTE = /^ (there|at the source)\b/;
/** "… ends a guest that hangs" is not about the message's own VM. */
const ABOUT_ANY_VM = /^ \w+ a (guest|VM)\b/;

/**
 * The commands of {@link REMEDY_ACTIONS} in a text, in their order, except in quotes and names.
 * @param names those that the text may have without quotes
 */
export function commandsInProse(message: string, names: readonly string[] = []): readonly MessageCommand[] {
  const isQuoted = quotedIn(message, names);
  return Array.from(message.matchAll(COMMAND)).flatMap(({ 0: text, index }) => {
    if (isQuoted(index, text.length)) return [];
    const rest = message.slice(index + text.length);
    const scope = AT_REMOTE.test(rest) ? "remote" : ABOUT_ANY_VM.test(rest) ? "any" : undefined;
    return { index, text, args: text.match(/<[a-z ]+>|\S+/g)?.slice(1) ?? [], scope };
  });
}

/**
 * A message with the commands that its text spells, unless it has declared them.
 * @param names those that the text may have without quotes
 */
export function withProseCommands(given: MessageLike, names: readonly string[] = []): Message {
  const message = Message.from(given);
  if (message.complete || message.commands.length > 0) return message;
  return new Message(message.text, { ...message, commands: commandsInProse(message.text, names) });
}
