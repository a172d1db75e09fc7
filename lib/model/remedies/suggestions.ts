// SPDX-License-Identifier: GPL-2.0-or-later
/** Turns the commands that a message declares into actions, which the API, the CLI and the web UI offer. */
import { type Role, ROLES } from "../access/principal.ts";
import { Message, type MessageCommand, type MessageLike } from "../message.ts";
import { isUuid } from "../uuid.ts";
import { type ActionRule, REMEDY_ACTIONS, type RemedyAction } from "./actions.ts";
import { operandFor, PLACEHOLDER } from "../operand.ts";
import { headingOf } from "../message_codes.ts";
import { plainVmNames } from "../plain_texts.ts";

export { operandFor };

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
  /** The arguments of that command. */
  readonly args: readonly string[];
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

/** The longest name of a command, in words. */
const NAME_MAX = 4;

/** The actions of {@link REMEDY_ACTIONS} among the commands that a message declares, in their order. */
export function suggestionsIn(message: MessageLike, subject?: RemedySubject): readonly Suggestion[] {
  return Message.from(message).commands.flatMap((command) => suggestionOf(command, subject) ?? []);
}

function suggestionOf(declared: MessageCommand, subject: RemedySubject | undefined): Suggestion | undefined {
  const { index, text, args, scope } = declared;
  const action = actionOf(args);
  if (action === undefined) return undefined;
  const name = action.replace(/ --.*/, "");
  const words = args.slice(name.split(" ").length);
  const [role, kind]: ActionRule = REMEDY_ACTIONS[action];
  const [first = "-"] = words.filter((word) => word !== "--force");
  const isOpen = declared.uuid === undefined && (first.startsWith("-") || PLACEHOLDER.test(first));
  const given = isOpen ? undefined : first;
  const own = scope === "any" ? undefined : subjectOfKind(subject, kind);
  const implied = given === undefined && own ? operandFor(own.name, own.uuid) : undefined;
  const tail = text.slice(`virtx ${name}`.length);
  const others = PLACEHOLDER.test(first) ? tail.replace(` ${first}`, "") : tail;
  const isOwn = given === undefined || given === own?.name;
  const found = isOwn ? own?.uuid : isUuid(given) ? given : undefined;
  return {
    action,
    role,
    text,
    index,
    command: implied ? `virtx ${name} ${implied}${others}` : text,
    args: implied ? [...name.split(" "), implied, ...words.slice(PLACEHOLDER.test(first) ? 1 : 0)] : args,
    words,
    operand: given ?? implied,
    // A VM or host further back, as in `storage assign LUN HOST`, is not what the action is applied to.
    uuid: kind === "vm" || kind === "host" ? declared.uuid ?? found : found,
    isRemote: scope === "remote",
  };
}

/** A flag is part of the action's name if it makes a different action. */
function actionOf(args: readonly string[]): RemedyAction | undefined {
  for (let length = Math.min(NAME_MAX, args.length); length > 0; length--) {
    const name = args.slice(0, length).join(" ");
    if (name.includes("--")) continue;
    const flags = args.slice(length).filter((arg) => arg.startsWith("--"));
    const action = [...flags.map((flag) => `${name} ${flag}`), name].find(isAction);
    if (action !== undefined) return action;
  }
  return undefined;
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
export function refusedVm(message: MessageLike, uuid?: string): RemedySubject | undefined {
  const whole = Message.from(message);
  const { text, subjects, complete } = whole;
  const vms = subjects.filter(({ kind }) => kind === "vm");
  const own = vms.find((vm) => uuid !== undefined && vm.uuid === uuid);
  const heading = headingOf(whole);
  const inHeading = vms.find(({ name }) => heading.includes(`"${name}"`))?.name ??
    (complete ? undefined : plainVmNames(heading)[0]);
  const name = own?.name ?? inHeading ?? uuid;
  const isAlone = vms.every((vm) => vm.uuid && uuid ? vm.uuid === uuid : vm.name === name) &&
    (complete || plainVmNames(text).every((other) => other === name));
  return name !== undefined && isAlone ? { kind: "vm", name, uuid } : undefined;
}

/** The text of a message with its remedies' complete commands. */
export function withCommands(
  message: MessageLike,
  remedies: readonly Pick<Remedy, "text" | "command">[],
): string {
  const { text, commands } = Message.from(message);
  return commands.reduceRight((whole, { index, text }) => {
    const command = remedies.find((remedy) => remedy.text === text)?.command ?? text;
    return whole.slice(0, index) + command + whole.slice(index + text.length);
  }, text);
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
  // A replica has the name of its VM.
  const prefix = kind === "vm" ? "replicas/" : `${kind}/`;
  const isSuchObject = subject.kind === "object" && subject.name.startsWith(prefix);
  return isSuchObject ? { kind, name: subject.name.slice(prefix.length) } : undefined;
}
