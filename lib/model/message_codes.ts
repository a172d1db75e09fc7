// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * What a message says, for the code that has to act on it. Unlike an error's code, these survive when the
 * message becomes part of another one, a warning or the reason of a step. Never rename a released one.
 */
import { Message, type MessageLike } from "./message.ts";
import { plainHeading } from "./plain_texts.ts";

export type MessageCode =
  /** The definition is valid, but this host could not start it. */
  | "cannot_start"
  /** The field can only be set when its object is created. */
  | "create_only"
  /** An appliance has several sizes. They are its subjects, the default first. */
  | "deployment_sizes"
  /** A new file lies directly in a pool that is named like its VM. A generated path must avoid that pool. */
  | "in_namesake_pool"
  /** Another connection to the server would fail in the same way. */
  | "lasting_failure"
  /** A host has too little memory or too few huge pages. */
  | "memory_shortage"
  /** A guest has booted, although it was to resume from its saved memory. */
  | "memory_not_resumed"
  /** virtxd has ended a migration that would not finish. Another attempt would end the same way. */
  | "migration_given_up"
  /** Another VM has the name. */
  | "name_taken"
  /** The VM that it names by UUID is missing, or hidden from the user. */
  | "no_such_vm"
  /** The object that it names has a place that only one can have. */
  | "place_taken"
  | FlagMeaning;

/** What a flag with several meanings does in a message, so that a form can name its field. */
export type FlagMeaning =
  | "force_deletes"
  | "force_deletes_remote"
  | "force_ends_guests"
  | "force_ends_replication"
  | "force_may_run_twice"
  | "force_powers_off"
  | "force_takes_console"
  | "in_place_refused"
  | "live_import_refused"
  | "s3_login"
  | "sftp_login";

/** `msg` records each flag that a template suggests. */
export type SuggestedFlag = `--${string}`;

export function coded(code: MessageCode, message: MessageLike): Message {
  const given = Message.from(message);
  return new Message(given.text, { ...given, codes: [...given.codes, code] });
}

/** Whether a message, or one that it embeds, has the code. */
export function hasCode(message: MessageLike, code: MessageCode | SuggestedFlag): boolean {
  return Message.from(message).codes.includes(code);
}

/** What could not be done, as in `Cannot start VM "web"`. Empty if the message does not begin with that. */
export function headingOf({ text, heading }: Message): string {
  return heading === undefined ? plainHeading(text) : text.slice(0, heading);
}

/** A message without its heading, for a place that says itself what has failed. */
export function withoutHeading(message: Message): Message {
  const heading = headingOf(message);
  return heading === "" ? message : message.without(`${heading}: `);
}
