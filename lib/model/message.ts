// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Messages as data. {@link msg} renders the text of an error, a warning or a problem, and records what it
 * names and which commands it suggests, so the text and its fields cannot drift apart. The privacy filter,
 * the CLI and the web UI read the fields. See docs/internals/problems.md.
 */
import { looseFields } from "../std/fields.ts";
import { operandFor, shellWord } from "./operand.ts";
import { isQuantity, subjectAfter } from "./message_nouns.ts";

/** Something that a message names. */
export interface MessageSubject {
  /** vm, host, pool, network, team, path or value. Later versions may add kinds. */
  readonly kind: string;
  readonly name: string;
  /** Of a VM or host. For a path, that of the VM that owns it. */
  readonly uuid?: string | undefined;
}

/** A command that a message suggests. */
export interface MessageCommand {
  /** Where it begins in the message, in UTF-16 code units. */
  readonly index: number;
  /** The command as the message spells it. */
  readonly text: string;
  /** The arguments of `virtx`, without a shell's quotes. */
  readonly args: readonly string[];
  /** The UUID of the first VM or host among them. */
  readonly uuid?: string | undefined;
  /** `remote` if it is for another cluster, and `any` if it is not about the message's own VM. */
  readonly scope?: string | undefined;
}

/** A part of a message's text, in UTF-16 code units. */
export interface MessageSpan {
  readonly index: number;
  readonly length: number;
}

/** What a message declares, as plain data. It travels beside the text `x`, as `x_fields`. */
export interface MessageFields {
  readonly subjects: readonly MessageSubject[];
  readonly commands: readonly MessageCommand[];
  /** Whether the text names nothing but `subjects`. It is false if any part is a plain string. */
  readonly complete: boolean;
  /** Those plain strings, in their order. Without it, all of a text that is not complete is one. */
  readonly undeclared?: readonly MessageSpan[] | undefined;
  /** What it says, for programs: see message_codes.ts. A flag that it suggests is a code too. */
  readonly codes?: readonly string[] | undefined;
  /** The length of its beginning that says what could not be done, without the reason. */
  readonly heading?: number | undefined;
}

/** A plain string is a message that declares nothing. */
export type MessageLike = Message | string;

/** Data with a text in `Key`, and with its fields if it has any. */
export type WithFields<Key extends string> =
  & { readonly [K in Key]: string }
  & { readonly [K in `${Key}_fields`]?: MessageFields | undefined };

const UNDECLARED: MessageFields = { subjects: [], commands: [], complete: false };

/** A text with its fields. Compose it with {@link msg} or {@link joined}: a plain template drops them. */
export class Message implements MessageFields {
  readonly text: string;
  readonly subjects: readonly MessageSubject[];
  readonly commands: readonly MessageCommand[];
  readonly complete: boolean;
  readonly undeclared: readonly MessageSpan[];
  readonly codes: readonly string[];
  readonly heading: number | undefined;

  /** Drops the commands and spans that the text lacks, for example because it was truncated. */
  constructor(text: string, fields: MessageFields = UNDECLARED) {
    const { subjects, commands, complete, undeclared, codes = [], heading } = fields;
    this.codes = codes;
    this.heading = heading && Math.min(heading, text.length);
    this.text = text;
    this.subjects = subjects;
    this.commands = commands.filter((command) => text.startsWith(command.text, command.index));
    this.complete = complete;
    this.undeclared = (complete ? [] : undeclared ?? [{ index: 0, length: text.length }])
      .filter(({ index }) => index < text.length)
      .map(({ index, length }) => ({ index, length: Math.min(length, text.length - index) }));
  }

  static from(message: MessageLike): Message {
    return typeof message === "string" ? new Message(message) : message;
  }

  /** Undefined if it declares nothing. */
  get fields(): MessageFields | undefined {
    const { text, subjects, commands, complete, undeclared, codes, heading } = this;
    const meaning = { ...codes.length > 0 && { codes }, ...heading && { heading } };
    if (complete) return { subjects, commands, complete, ...meaning };
    const isPlain = subjects.length + commands.length + codes.length === 0 &&
      (text === "" || undeclared[0]?.length === text.length);
    return isPlain ? undefined : { subjects, commands, complete, undeclared, ...meaning };
  }

  truncated(length: number): Message {
    return new Message(this.text.slice(0, length), this);
  }

  /** The message without this start, if it has it. */
  without(start: string): Message {
    if (!this.text.startsWith(start)) return this;
    const undeclared = this.undeclared.flatMap(({ index, length }) => {
      const from = Math.max(index, start.length);
      return index + length > from ? { index: from - start.length, length: index + length - from } : [];
    });
    const commands = this.commands.filter(({ index }) => index >= start.length)
      .map((command) => ({ ...command, index: command.index - start.length }));
    const complete = undeclared.length === 0;
    const heading = start === "" ? this.heading : undefined;
    return new Message(this.text.slice(start.length), { ...this, commands, undeclared, complete, heading });
  }

  toString(): string {
    return this.text;
  }

  toJSON(): string {
    return this.text;
  }
}

/** A value in a message that says what it is. See {@link mention}. */
class Mention {
  constructor(readonly text: string, readonly subject: MessageSubject) {}
}

function mentionOf(kind: string, name: string, uuid?: string): Mention {
  return new Mention(name, { kind, name, ...uuid !== undefined && { uuid } });
}

/** Declares a value in {@link msg}. It is rendered as it is, so the template has the noun and the quotes. */
export const mention = {
  /** In a command, the UUID replaces a name that a shell would misread. */
  vm: (name: string, uuid?: string): Mention => mentionOf("vm", name, uuid),
  host: (name: string, uuid?: string): Mention => mentionOf("host", name, uuid),
  pool: (path: string): Mention => mentionOf("pool", path),
  network: (name: string): Mention => mentionOf("network", name),
  /** A token or a group of the identity provider. */
  team: (name: string): Mention => mentionOf("team", name),
  /** @param owner the UUID of the VM whose file it is, unless that is the VM of the request */
  path: (path: string, owner?: string): Mention => mentionOf("path", path, owner),
  /** A name that is nobody else's, such as that of a snapshot of the request's VM. */
  value: (text: string): Mention => mentionOf("value", text),
} as const;

/** In a command, an array is several arguments. */
type Value = MessageLike | Mention | number | undefined | readonly string[];

/** These only count in the literal parts of a template, so no value can open or close a command. */
const DELIMITER = /(\[(?:remote |any )?virtx |\])/;
const FLAG = /(?<![^\s(])--[a-z][a-z-]*/g;
/** These open and close a heading, as brackets do a command. */
const HEADING_START = "Cannot ";
const HEADING_END = ": ";
/** A long template continues on the next line of the source, indented. */
const LINE_BREAK = /\n +/g;

/**
 * Writes a message. A command stands in brackets, which are not rendered:
 *
 * ```ts
 * msg`VM "${mention.vm(name, uuid)}" has its disk; run [virtx vm stop ${mention.vm(name, uuid)}] first`
 * ```
 *
 * `[remote virtx …]` is for another cluster, and `[any virtx …]` is not about the message's own VM. A value
 * in a command stays within one argument, and is quoted if a shell would misread it. A line break with
 * its indentation is one space.
 *
 * A template that begins with `Cannot ` has a heading, up to its colon. Each flag in a template is a code.
 *
 * The noun before a plain string declares it, as in `snapshot "${name}"`; see message_nouns.ts. Any other
 * plain string is undeclared, and a private scope only reads it if the user knows it anyway.
 */
export function msg(literals: TemplateStringsArray, ...values: readonly Value[]): Message {
  const parts: Message[] = [];
  let command: CommandBuilder | undefined;
  for (const [at, literal] of literals.entries()) {
    for (const [position, piece] of literal.replaceAll(LINE_BREAK, " ").split(DELIMITER).entries()) {
      const isDelimiter = position % 2 === 1;
      if (isDelimiter && piece !== "]") {
        command = new CommandBuilder(/remote|any/.exec(piece)?.[0]);
      } else if (command === undefined) {
        parts.push(declared(piece));
      } else if (isDelimiter) {
        parts.push(command.build());
        command = undefined;
      } else command.addLiteral(piece);
    }
    if (at === values.length) break;
    const value = values[at] as Value;
    if (command === undefined) parts.push(partOf(value, parts.at(-1)?.text));
    else command.addValue(value);
  }
  if (command !== undefined) parts.push(command.build());
  const whole = joined(parts, "");
  const flags = literals.flatMap((literal) => literal.match(FLAG) ?? []);
  const heading = literals[0]?.startsWith(HEADING_START) || whole.heading ? headingOf(parts) : undefined;
  if (flags.length === 0 && heading === whole.heading) return whole;
  return new Message(whole.text, { ...whole, codes: [...new Set([...whole.codes, ...flags])], heading });
}

/** The length up to the first colon that is not part of a name. */
function headingOf(parts: readonly Message[]): number {
  let length = 0;
  for (const { text, subjects, heading } of parts) {
    if (length === 0 && heading !== undefined && heading < text.length) return heading;
    const masked = subjects.reduce((rest, { name }) => rest.replaceAll(name, "_".repeat(name.length)), text);
    const end = masked.indexOf(HEADING_END);
    if (end >= 0) return length + end;
    length += text.length;
  }
  return length;
}

function declared(text: string, subject?: MessageSubject): Message {
  return new Message(text, { subjects: subject ? [subject] : [], commands: [], complete: true });
}

/** @param before the template's text before the value */
function partOf(value: Value, before = ""): Message {
  if (value instanceof Message) return value;
  if (value instanceof Mention) return declared(value.text, value.subject);
  const text = String(value);
  if (typeof value === "number" || isQuantity(text)) return declared(text);
  const subject = subjectAfter(before, text);
  return subject ? declared(text, subject) : new Message(text);
}

class CommandBuilder {
  readonly #scope: string | undefined;
  readonly #parts: Message[] = [declared("virtx ")];
  readonly #args: string[] = [""];
  #uuid: string | undefined;

  constructor(scope: string | undefined) {
    this.#scope = scope;
  }

  addLiteral(text: string): void {
    this.#parts.push(declared(text));
    // A placeholder such as <another host> is one argument.
    const [first = "", ...others] = text.split(/ (?![a-z ]*>)/);
    this.#extend(first);
    this.#args.push(...others);
  }

  addValue(value: Value): void {
    if (Array.isArray(value)) {
      for (const [at, item] of value.entries()) {
        if (at > 0) this.addLiteral(" ");
        this.addValue(item);
      }
      return;
    }
    const part = partOf(value);
    const [{ kind = "", uuid = undefined } = {}] = part.subjects;
    const hasIdentity = uuid !== undefined && (kind === "vm" || kind === "host");
    const arg = hasIdentity ? operandFor(part.text, uuid) : part.text;
    if (hasIdentity) this.#uuid ??= uuid;
    this.#parts.push(new Message(shellWord(arg), { ...part, undeclared: undefined }));
    this.#extend(arg);
  }

  build(): Message {
    const { text, ...fields } = joined(this.#parts, "");
    const command = {
      index: 0,
      text,
      args: this.#args,
      ...this.#uuid !== undefined && { uuid: this.#uuid },
      ...this.#scope !== undefined && { scope: this.#scope },
    };
    return new Message(text, { ...fields, commands: [command] });
  }

  #extend(text: string): void {
    this.#args[this.#args.length - 1] += text;
  }
}

/** Like `Array.join`, but keeps the fields. */
export function joined(messages: readonly MessageLike[], separator: string): Message {
  const subjects = new Map<string, MessageSubject>();
  const commands: MessageCommand[] = [];
  const undeclared: MessageSpan[] = [];
  const codes = new Set<string>();
  let heading: number | undefined;
  let text = "";
  for (const [at, part] of messages.map(Message.from).entries()) {
    if (at > 0) text += separator;
    if (text === "") heading = part.heading;
    for (const code of part.codes) codes.add(code);
    for (const one of part.subjects) subjects.set(`${one.kind} ${one.uuid} ${one.name}`, one);
    for (const one of part.commands) commands.push({ ...one, index: one.index + text.length });
    for (const one of part.undeclared) undeclared.push({ ...one, index: one.index + text.length });
    text += part.text;
  }
  const complete = undeclared.length === 0;
  const fields = { subjects: [...subjects.values()], commands, complete, undeclared };
  return new Message(text, { ...fields, codes: [...codes], heading });
}

/**
 * Vouches that the plain strings in a message name nobody else's object. It is for words that the source
 * spells elsewhere, such as a verb, and for the results of code that knows only the request and its VM.
 */
export function safe(message: MessageLike): Message {
  const given = Message.from(message);
  return new Message(given.text, { ...given, complete: true });
}

/** The messages of issues or obstacles in one. */
export function joinedMessages(items: readonly WithFields<"message">[], separator = "; "): Message {
  return joined(items.map((item) => messageAt(item, "message")), separator);
}

/** Joins the warnings that there are. Undefined if there is none, since an empty Message would be truthy. */
export function allWarnings(warnings: readonly (MessageLike | false | undefined)[]): Message | undefined {
  const given = warnings.filter((warning) => warning !== false && warning !== undefined)
    .filter((warning) => String(warning) !== "");
  return given.length > 0 ? joined(given, "; ") : undefined;
}

/** Puts a message into plain data: `{ field, ...withFields("message", why) }`. */
export function withFields<Key extends string>(key: Key, message: MessageLike): WithFields<Key> {
  const { text, fields } = Message.from(message);
  return { [key]: text, ...fields && { [`${key}_fields`]: fields } } as WithFields<Key>;
}

/** The inverse of {@link withFields}. The data may be another host's. A missing text is empty. */
export function messageAt<Key extends string>(data: { readonly [K in Key]?: unknown }, key: Key): Message {
  const text = data[key];
  return new Message(typeof text === "string" ? text : "", parseFields(Object(data)[`${key}_fields`]));
}

/** Data with a list of texts in `Key`, and with the fields of each in the same order. */
export type WithListFields<Key extends string> =
  & { readonly [K in Key]: readonly string[] }
  & { readonly [K in `${Key}_fields`]?: readonly MessageFields[] | undefined };

/** {@link withFields} for a list. */
export function withListFields<Key extends string>(
  key: Key,
  list: readonly MessageLike[],
): WithListFields<Key> {
  const messages = list.map(Message.from);
  const fields = messages.some(({ fields }) => fields) && messages.map(({ fields }) => fields ?? UNDECLARED);
  return { [key]: messages.map(String), ...fields && { [`${key}_fields`]: fields } } as WithListFields<Key>;
}

/** The inverse of {@link withListFields}. A missing list is empty. */
export function messagesAt<Key extends string>(data: { readonly [K in Key]?: unknown }, key: Key): Message[] {
  const texts = data[key];
  const fields = Object(Object(data)[`${key}_fields`]);
  return Array.isArray(texts)
    ? texts.map((text, at) => new Message(String(text), parseFields(fields[at])))
    : [];
}

/** Reads fields from JSON. What is malformed counts as undeclared, which is the safe side for privacy. */
export function parseFields(json: unknown): MessageFields {
  if (json === undefined) return UNDECLARED;
  const fields = looseFields(json);
  const listed = fields.raw("subjects");
  const subjects = fields.list("subjects").flatMap((subject) => {
    const kind = subject.text("kind");
    const name = subject.text("name");
    const uuid = subject.text("uuid");
    return kind === undefined || name === undefined ? [] : { kind, name, ...uuid !== undefined && { uuid } };
  });
  const commands = fields.list("commands").flatMap((command) => {
    const index = command.number("index");
    const text = command.text("text");
    const args = command.raw("args");
    if (index === undefined || index < 0 || !text || !Array.isArray(args)) return [];
    if (!args.every((arg) => typeof arg === "string")) return [];
    const uuid = command.text("uuid");
    const scope = command.text("scope");
    return { index, text, args, ...uuid !== undefined && { uuid }, ...scope !== undefined && { scope } };
  });
  const isIntact = Array.isArray(listed) && listed.length === subjects.length;
  if (!isIntact) return { subjects, commands, complete: false };
  const undeclared = parseSpans(fields.raw("undeclared"));
  const codes = [fields.raw("codes")].flat().filter((code) => typeof code === "string");
  const heading = fields.number("heading") ?? 0;
  return {
    subjects,
    commands,
    complete: fields.raw("complete") === true,
    ...undeclared && { undeclared },
    ...codes.length > 0 && { codes },
    ...Number.isInteger(heading) && heading > 0 && { heading },
  };
}

/** Undefined unless there are some, in their order and without overlaps. */
function parseSpans(json: unknown): readonly MessageSpan[] | undefined {
  if (!Array.isArray(json) || json.length === 0) return undefined;
  const spans: MessageSpan[] = [];
  let end = 0;
  for (const { index, length } of json.map(Object)) {
    if (!Number.isInteger(index) || !Number.isInteger(length) || index < end || length < 1) return undefined;
    spans.push({ index, length });
    end = index + length;
  }
  return spans;
}
