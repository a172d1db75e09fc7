// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Turns the commands that a message suggests into actions. The message is the carrier, because it survives
 * warning headers, stored operations and hosts of earlier versions.
 */
import { type Role, ROLES } from "../access/principal.ts";
import { type ActionRule, REMEDY_ACTIONS, type RemedyAction } from "./actions.ts";
import { isUuid } from "../uuid.ts";
import { quotedIn } from "./quoted_text.ts";

/** What a message is about, as the subject of a problem. */
export interface RemedySubject {
  readonly kind: string;
  readonly name: string;
  readonly uuid?: string | undefined;
}

/** A command in a message. */
export interface Suggestion {
  readonly action: RemedyAction;
  readonly role: Role;
  /** The command as the message has it, and where it begins. */
  readonly text: string;
  readonly index: number;
  /** With the operand that the message implies. */
  readonly command: string;
  /** The message's own words after the command's name. */
  readonly words: readonly string[];
  /** The first operand, given or implied. */
  readonly operand: string | undefined;
  /** Its UUID, if the message or its subject has that. */
  readonly uuid: string | undefined;
  /** Whether it is to be run in another cluster. */
  readonly isRemote: boolean;
}

/** A suggestion as the API has it. */
export type Remedy = Pick<Suggestion, "action" | "role" | "text" | "command" | "uuid">;

const COMMAND_NAMES = Object.keys(REMEDY_ACTIONS).map((action) => action.replace(/ --.*/, ""))
  .sort((a, b) => b.length - a.length);
/** The words with which a sentence goes on after a command. A test finds those that are missing. */
const PROSE =
  "adds again and at can clears defines deletes does ends first for frees has is keeps lets lists " +
  "makes moves on or puts replaces sets shows takes there to drops virtx";
/** Punctuation is part of a word only in its middle, as in `lan,mac=52:54:00:00:00:01`. */
const WORD = `<[a-z ]+>|[^\\s;()"]*[^\\s;()",.:]`;
const COMMAND = new RegExp(
  `(?<![\\w/.-])virtx (${COMMAND_NAMES.join("|")})(?![\\w-])` +
    `((?: (?!(?:${PROSE.replaceAll(" ", "|")})[.,:]?(?![^\\s;)"]))(?:${WORD}))*)`,
  "g",
);
const PLACEHOLDER = /^(VM|NAME|POOL\/NAME|<.*>)$/;
const AT_REMOTE = /^ (there|at the source)\b/;
/** "… ends a guest that hangs" is not about the message's own VM. */
const ABOUT_ANY_VM = /^ \w+ a (guest|VM)\b/;
const SHELL_WORD = /^[\w/][\w@%+=:,./-]*(?<![,.:])$/;

/**
 * The commands of {@link REMEDY_ACTIONS} in a message, in their order, except in quotes and names.
 * @param names other names than the subject's that the message may have
 */
export function suggestionsIn(
  message: string,
  subject?: RemedySubject,
  names: readonly string[] = [],
): readonly Suggestion[] {
  const isQuoted = quotedIn(message, subject ? [subject.name, ...names] : names);
  return Array.from(message.matchAll(COMMAND)).flatMap(({ 0: text, 1: name = "", 2: tail = "", index }) => {
    const words: readonly string[] = tail.match(/<[a-z ]+>|\S+/g) ?? [];
    const action = [...words.map((word) => `${name} ${word}`), name].find(isAction);
    if (action === undefined || isQuoted(index, text.length)) return [];
    const [role, kind]: ActionRule = REMEDY_ACTIONS[action];
    const rest = message.slice(index + text.length);
    const [first = "-"] = words.filter((word) => word !== "--force");
    const given = first.startsWith("-") || PLACEHOLDER.test(first) ? undefined : first;
    const own = ABOUT_ANY_VM.test(rest) ? undefined : subjectOfKind(subject, kind);
    const implied = given === undefined && own ? operandFor(own.name, own.uuid) : undefined;
    const operand = given ?? implied;
    const others = PLACEHOLDER.test(first) ? words.toSpliced(words.indexOf(first), 1) : words;
    const isOwn = given === undefined || given === own?.name;
    return {
      action,
      role,
      text,
      index,
      command: implied ? ["virtx", name, implied, ...others].join(" ") : text,
      words,
      operand,
      uuid: isOwn ? own?.uuid : isUuid(given) ? given : undefined,
      isRemote: AT_REMOTE.test(rest),
    };
  });
}

/** Those that this role can carry out in this cluster. */
export function remediesFor(role: Role, suggestions: readonly Suggestion[]): Remedy[] {
  return suggestions.filter((one) => !one.isRemote && ROLES.indexOf(one.role) <= ROLES.indexOf(role))
    .map(({ action, role, text, command, uuid }) => ({ action, role, text, command, uuid }));
}

/**
 * The VM that a refusal is about. Undefined if it names another one too, which a remedy could mean as well.
 * @param uuid the VM of the request, if it has one
 */
export function refusedVm(message: string, uuid?: string): RemedySubject | undefined {
  const name = /^Cannot (?:(?!: ).)*?\bVM "([^"]+)"/.exec(message)?.[1] ?? uuid;
  const isAlone = Array.from(message.matchAll(/\bVM "([^"]+)"/g)).every(([, other]) => other === name);
  return name !== undefined && isAlone ? { kind: "vm", name, uuid } : undefined;
}

/** A message with its remedies' complete commands. */
export function withCommands(message: string, remedies: readonly Pick<Remedy, "text" | "command">[]): string {
  const isQuoted = quotedIn(message);
  return message.replace(
    COMMAND,
    (found, _name, _tail, index) =>
      isQuoted(index, found.length) ? found : remedies.find(({ text }) => text === found)?.command ?? found,
  );
}

function isAction(name: string): name is RemedyAction {
  return Object.hasOwn(REMEDY_ACTIONS, name);
}

function subjectOfKind(
  subject: RemedySubject | undefined,
  kind: string | undefined,
): RemedySubject | undefined {
  if (subject === undefined || kind === undefined) return undefined;
  if (subject.kind === kind) return subject;
  const isSuchObject = subject.kind === "object" && subject.name.startsWith(`${kind}/`);
  return isSuchObject ? { kind, name: subject.name.slice(kind.length + 1) } : undefined;
}

/** How a command names something: by its UUID if a shell or {@link suggestionsIn} would misread the name. */
export function operandFor<Uuid extends string | undefined>(name: string, uuid: Uuid): string | Uuid {
  const isAmbiguous = PLACEHOLDER.test(name) || isUuid(name) || PROSE.split(" ").includes(name);
  return SHELL_WORD.test(name) ? isAmbiguous && uuid || name : uuid;
}
