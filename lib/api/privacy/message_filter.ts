// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Decides which messages a user with a private scope may read.
 *
 * A message is judged by its fields. If a subject is another team's, the whole reason is replaced. A part
 * that is not declared is hidden, unless it is something that the user knows anyway: a value of the request,
 * one of the team's VMs, or a host. The names of other teams' VMs play no part in that: a VM called "staging"
 * would then change what the team reads about its own snapshot of that name.
 *
 * A message without fields, such as one that an early release has stored, is one undeclared part.
 */
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import { isInScope, type VmScope } from "../../model/access/vm_scope.ts";
import { parseEffects, privateEffects } from "../../model/effect.ts";
import {
  Message,
  messageAt,
  messagesAt,
  type MessageSpan,
  type MessageSubject,
  withListFields,
} from "../../model/message.ts";
import { type Term, termsIn } from "./undeclared_terms.ts";
import { hasCode, headingOf } from "../../model/message_codes.ts";
import { plainHeading, saysNoSuchVm } from "../../model/plain_texts.ts";

/** What a filter needs to know beyond the user. */
export interface MessageContext {
  /** The path, query and body of the request. A message that repeats them reveals nothing. */
  readonly request?: unknown;
  /** The UUID in the request's path. */
  readonly uuid?: string | undefined;
}

/** Fields with text that users or guests have written, rather than virtxd. */
const USER_TEXT = new Set(["vmdef", "def", "custom", "customs", "description"]);
/** Fields with messages, whether or not they have declared anything. */
const MESSAGE_KEY = /^(detail|message|reason|remedy|warnings?|next|problems?|obstacles)$/;
/** These describe hosts, pools or a team's own backup. A text in them is data unless it has fields. */
const DESCRIPTIONS = /^(conditions|cordon|freeze|hosts|missing|test|unrestorable)$/;
const UUIDS = /[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}/g;

const OTHER_VM = "a VM outside your scope is involved; ask an administrator";
const NAME_TAKEN = "the name is already taken; choose another";
const UNDECLARED = "the details may concern another team; ask an administrator";
const HIDDEN = "(hidden)";
/** Between the values of a list. */
const SEPARATOR = /,? (?:and|or) |, /;

/** What the user knows at some place of an answer. */
interface Known {
  /** Whether the user has chosen a term, such as the name of the VM that an operation was to create. */
  readonly has: (term: string) => boolean;
  /** Whether the place is about one of the team's VMs. */
  readonly isAboutOwnVm: boolean;
  /** Whether it is within one of {@link DESCRIPTIONS}. */
  readonly isDescription?: boolean;
}

/** It caches names, so it serves one request or event. */
export class MessageFilter {
  readonly #user: string;
  readonly #scope: VmScope;
  readonly #inventory: Pick<Inventory, "vm" | "vms" | "hosts">;
  /** Whether each name is that of a host or of one of the user's VMs. */
  #names: Map<string, boolean> | undefined;
  #requested: ReadonlySet<string> | undefined;
  readonly #ofRequest: Known;

  constructor(
    user: string,
    scope: VmScope,
    inventory: Pick<Inventory, "vm" | "vms" | "hosts">,
    context: MessageContext,
  ) {
    this.#user = user;
    this.#scope = scope;
    this.#inventory = inventory;
    this.#ofRequest = {
      has: (term) => (this.#requested ??= new Set(stringsIn(context.request))).has(term),
      isAboutOwnVm: this.#isOwnVm(context.uuid ?? "") === true,
    };
  }

  /** Filters all messages in JSON data. One that is replaced loses its fields and remedies too. */
  data(data: unknown, key = "message", known: Known = this.#ofRequest): unknown {
    if (typeof data === "string") return this.#replacementAt(key, new Message(data), known) ?? data;
    if (Array.isArray(data)) return data.map((item) => this.data(item, key, known));
    if (typeof data !== "object" || data === null) return data;
    const shown: Record<string, unknown> = { ...data };
    const knownHere = this.#knownIn(shown, known);
    for (const [name, value] of Object.entries(data)) {
      if (USER_TEXT.has(name) || name === "remedies" || name.endsWith("_fields")) continue;
      if (name === "effects" && Array.isArray(value)) {
        shown.effects = privateEffects(parseEffects(value));
        continue;
      }
      if (Array.isArray(value) && Array.isArray(shown[`${name}_fields`])) {
        const messages = messagesAt(shown, name)
          .map((message) => this.replacementFor(message, knownHere) ?? message);
        delete shown[`${name}_fields`];
        Object.assign(shown, withListFields(name, messages));
        continue;
      }
      if (typeof value !== "string") {
        const knownThere = DESCRIPTIONS.test(name) ? { ...knownHere, isDescription: true } : knownHere;
        shown[name] = this.data(value, name, knownThere);
        continue;
      }
      const replacement = this.#replacementAt(name, messageAt(shown, name), knownHere);
      if (replacement === undefined) continue;
      shown[name] = replacement;
      delete shown[`${name}_fields`];
      if (Array.isArray(shown.remedies)) {
        shown.remedies = shown.remedies.filter((remedy) => !value.includes(Object(remedy).text));
      }
    }
    return shown;
  }

  /** Adds what an object says about itself to what is known around it. */
  #knownIn({ op, vm, vmname, uuid, subject }: Readonly<Record<string, unknown>>, around: Known): Known {
    // The route's rule has only let the user's operations through, and their VMs may be gone.
    if (op !== undefined) {
      return { has: (term) => term === vm || term === vmname || around.has(term), isAboutOwnVm: true };
    }
    const about: unknown = vm ?? uuid ?? Object(subject).uuid;
    return typeof about === "string" && this.#isOwnVm(about) ? { ...around, isAboutOwnVm: true } : around;
  }

  #replacementAt(key: string, message: Message, known: Known): string | undefined {
    if (!message.text.includes(" ")) return undefined;
    const isMessage = MESSAGE_KEY.test(key);
    if (message.fields || isMessage && !known.isDescription) return this.replacementFor(message, known);
    // Other texts, such as the model of a CPU, are data. As a safety net, they must not name another VM.
    const replacement = this.#screened(message.text, known);
    return isMessage || !replacement?.endsWith(UNDECLARED) ? replacement : undefined;
  }

  /** What the user reads instead of a message, or undefined if it may be shown. */
  replacementFor(message: Message, known: Known = this.#ofRequest): string | undefined {
    const text = this.#withoutOthersTag(this.#judged(message, known) ?? message.text, known);
    return text === message.text ? undefined : text;
  }

  /** What was said of a VM while it was another team's may repeat the tag that marks that team. */
  #withoutOthersTag(text: string, known: Known): string {
    const { name, value: own } = this.#scope.custom ?? {};
    if (name === undefined || !text.includes(`${name}=`)) return text;
    const tags = new RegExp(
      `(?<![\\w.-])${RegExp.escape(name)}=(${RegExp.escape(own ?? "")}(?![^\\s,;")])|[^\\s,;")]+)`,
      "g",
    );
    return text.replace(tags, (tag, value) => value === own || known.has(value) ? tag : `${name}=${HIDDEN}`);
  }

  #judged(message: Message, known: Known): string | undefined {
    const { text, subjects, undeclared } = message;
    if (text === "") return undefined;
    const heading = headingOf(message);
    const missing = missingVmOf(message);
    const foreign = subjects.filter((subject) =>
      subject !== missing && !this.#isOwn(subject, known) && !this.#isRequested(subject, heading, known)
    );
    const hidden = undeclared.filter((span) => !this.#isKnown(textAt(text, span), known));
    if (foreign.length === 0) return hidden.length > 0 ? withHidden(text, hidden) : undefined;
    // The whole reason goes, since it may also have the other VM's host, disks or addresses.
    const reason = hasCode(message, "name_taken") ? NAME_TAKEN : OTHER_VM;
    const isHeadingSafe = heading !== "" && heading !== text &&
      !foreign.some(({ name, uuid = name }) => heading.includes(`"${name}"`) || heading.includes(uuid)) &&
      hidden.every(({ index }) => index >= heading.length);
    return isHeadingSafe ? `${heading}: ${reason}` : reason;
  }

  /** Whether it is the VM that the request was about, which need not exist. */
  #isRequested({ kind, name, uuid }: MessageSubject, heading: string, known: Known): boolean {
    if (kind !== "vm" || uuid !== undefined || !heading.includes(`"${name}"`)) return false;
    return known.has(name) || (this.#isOwnVm(name) ?? this.#isOwnName(name)) === undefined;
  }

  /** Whether an undeclared part of a message is nothing new to the user. It may be a list, or be quoted. */
  #isKnown(part: string, known: Known): boolean {
    const isName = (name: string): boolean =>
      known.has(name) || name === this.#user || (this.#isOwnVm(name) ?? this.#isOwnName(name)) === true;
    return !/[\p{L}\d]/u.test(part) || isName(part) ||
      part.split(SEPARATOR).every((item) => isName(item.replace(/^"(.*)"$/, "$1")));
  }

  /** {@link replacementFor} a text that is data, by what looks like a name in it. */
  #screened(text: string, known: Known): string | undefined {
    if (saysNoSuchVm(text)) return undefined;
    const heading = plainHeading(text);
    const reason = this.#undeclaredIn(text, heading, known);
    if (reason === undefined) return undefined;
    const isHeadingSafe = heading !== "" && heading !== text &&
      this.#undeclaredIn(heading, heading, known) === undefined;
    return isHeadingSafe ? `${heading}: ${reason}` : reason;
  }

  #isOwn({ kind, name, uuid }: MessageSubject, known: Known): boolean {
    if (kind === "team") return name === this.#user;
    if (["host", "pool", "network", "value"].includes(kind)) return true;
    if (kind === "path" && uuid === undefined) return true;
    // A kind of a later version may be anything.
    if (kind !== "vm" && kind !== "path") return known.has(name);
    return uuid === undefined
      ? this.#isOwnVm(name) ?? this.#isOwnName(name) ?? known.has(name)
      : this.#isOwnVm(uuid) ?? known.has(uuid);
  }

  /** Why a text without fields has to be hidden, if it has to. */
  #undeclaredIn(text: string, heading: string, known: Known): string | undefined {
    if (Array.from(text.matchAll(UUIDS)).some(([uuid]) => this.#isOwnVm(uuid) === false)) return OTHER_VM;
    const terms = [...termsIn(text)];
    const inHeading = terms.filter(({ index }) => index < heading.length);
    const isRepeated = (term: string): boolean =>
      known.has(term) || inHeading.some(({ text }) => text === term);
    const isOtherVm = ({ kind, text, index }: Term): boolean =>
      kind === "vm" && !(index < heading.length && known.has(text)) &&
      !(this.#isOwnVm(text) ?? this.#isOwnName(text) ?? isRepeated(text));
    if (terms.some(isOtherVm)) return OTHER_VM;
    // The inventory does not have the paths of disks. A message about one VM has that VM's.
    const isAboutOwnVm = known.isAboutOwnVm ||
      inHeading.some(({ kind, text }) => kind === "vm" && (this.#isOwnVm(text) ?? this.#isOwnName(text)));
    const isUnknown = ({ kind, text }: Term): boolean =>
      kind === "path"
        ? !isAboutOwnVm && !isRepeated(text) &&
          !stemsOf(text).some((stem) => isRepeated(stem) || this.#isOwnName(stem))
        : kind === "unknown" && !isRepeated(text) && text !== this.#user && !this.#isOwnName(text);
    return terms.some(isUnknown) ? UNDECLARED : undefined;
  }

  /** Undefined if no VM has this UUID. */
  #isOwnVm(uuid: string): boolean | undefined {
    const vm = this.#inventory.vm(uuid);
    return vm && isInScope(vm, this.#scope);
  }

  /** Undefined if nothing has this name. */
  #isOwnName(name: string): boolean | undefined {
    if (this.#names === undefined) {
      this.#names = new Map();
      for (const vm of this.#inventory.vms()) {
        if (!this.#names.get(vm.name)) this.#names.set(vm.name, isInScope(vm, this.#scope));
      }
      for (const { uuid, def } of this.#inventory.hosts()) this.#names.set(def.name, true).set(uuid, true);
    }
    return this.#names.get(name);
  }
}

/** It only repeats the request, and must read the same for a hidden VM as for a missing one. */
function missingVmOf(message: Message): MessageSubject | undefined {
  const [only, other] = message.subjects.filter(({ kind, name, uuid }) => kind === "vm" && name === uuid);
  return only && !other && hasCode(message, "no_such_vm") ? only : undefined;
}

function textAt(text: string, { index, length }: MessageSpan): string {
  return text.slice(index, index + length);
}

/** A text without some of its parts. One that is the whole reason gives way to an explanation. */
function withHidden(text: string, spans: readonly MessageSpan[]): string {
  return spans.reduceRight((rest, { index, length }) => {
    const before = rest.slice(0, index);
    const isReason = index + length === text.length && (index === 0 || before.endsWith(": "));
    return before + (isReason ? UNDECLARED : HIDDEN) + rest.slice(index + length);
  }, text);
}

/** What a disk's path may be named after: its directory, or the start of its file's name. */
function stemsOf(path: string): readonly string[] {
  const [file = "", directory = ""] = path.split("/").reverse();
  return [directory, ...Array.from(file.matchAll(/[._-]/g), ({ index }) => file.slice(0, index))];
}

function* stringsIn(data: unknown): Generator<string> {
  if (typeof data === "string") yield data;
  if (typeof data !== "object" || data === null || ArrayBuffer.isView(data)) return;
  for (const value of Object.values(data)) yield* stringsIn(value);
}
