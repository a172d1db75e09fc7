// SPDX-License-Identifier: GPL-2.0-or-later
/** Finds what may be a name in a text that does not declare its subjects, such as an error of libvirt. */
import { isUuid } from "../../model/uuid.ts";

/** A part of a text that may name something. */
export interface Term {
  /**
   * - `vm`: the text calls it a VM.
   * - `unknown`: a name, and the text does not say of what.
   * - `path`: that of a disk image, which is usually named after its VM.
   */
  readonly kind: "vm" | "unknown" | "path";
  readonly text: string;
  readonly index: number;
}

/** A quoted text or a word. */
const TERM = /(?<!\w)"([^"]*)"|(?<!\w)'([^'\s]+)'|\/[^\s"';,()]+\.(?:qcow2|raw|img|vmdk)\b|\w(?:[\w.-]*\w)?/g;
const BEFORE_VM = /\bVM (named )?$/;
/** These only count before quotes. libvirt calls a VM a domain. */
const BEFORE_QUOTED_VM = /\b((?<!failure )[Dd]omain( name)?|[Rr]eplica( of)?|[Gg]uest|VMs) $/;
/** The words that follow "VM" in our sentences. Any other may be a name. messages_test.ts finds new ones. */
export const AFTER_VM: ReadonlySet<string> = new Set(
  `after again alone already although and another any as ask backed backup by can cannot changes could created
  defined definition deleted devices does executes exists failed finds first for gets got had has imported in instead
  is itself keeps last loses lost may migrated migrates modernized must named needs no now of off on or out outside
  over quota restarted reverted runs started starts stays still that there to too up updated uses waits was
  whose will with without would writes yet yourself`.split(/\s+/),
);
/** What belongs to the cluster, or to a VM that the text then has to name. */
const BEFORE_OTHER_THING = new RegExp(
  "\\b(host|pool|storage|datastore|network|bridge|overlay|group|forward|target|remote|job|secret|image|" +
    "template|preset|snapshot|backup|token|user|mapping|stack|lease|lockspace|disk|CD|drive|LUN|volume|file|" +
    "directory|device|tag|field|key|label|type|kind|model|size|unit|selector|set|memory|extent|failure domain|" +
    "ends in|on|know|mean|use)s? $",
  "i",
);
/** Values of settings, and QEMU's names for its locks. */
const KEYWORD = /^(auto|none|snapshot|pvmove|value|lost|write|consistent read|[^\p{L}]*)$/u;
const DISK_IMAGE = /\.(qcow2|raw|img|vmdk)$/;
/** The files in an appliance. */
const FILE_NAME = /\.(qcow2|raw|img|vmdk|vhdx?|vdi|iso|ova|ovf|vmx|mf|conf|nvram|gz)$/;
/** The longest label that is looked for before a term. */
const LABEL_MAX = 16;

export function* termsIn(message: string): Generator<Term> {
  for (const { 0: whole, 1: doubleQuoted, 2: singleQuoted, index } of message.matchAll(TERM)) {
    const before = message.slice(Math.max(0, index - LABEL_MAX), index);
    const quoted = doubleQuoted ?? singleQuoted;
    const text = quoted ?? whole;
    const kind = kindOf(text, before, { isQuoted: quoted !== undefined, isOurs: doubleQuoted !== undefined });
    if (kind !== undefined) yield { kind, text, index };
  }
}

/** @param isOurs whether it has our double quotes. libvirt also puts devices and commands in single ones */
function kindOf(
  text: string,
  before: string,
  { isQuoted, isOurs }: { readonly isQuoted: boolean; readonly isOurs: boolean },
): Term["kind"] | undefined {
  const isOtherThing = BEFORE_OTHER_THING.test(before);
  if (text.startsWith("/")) return DISK_IMAGE.test(text) && !isOtherThing ? "path" : undefined;
  if (BEFORE_VM.test(before)) {
    if (isQuoted || isUuid(text) || before.endsWith("named ")) return "vm";
    if (!AFTER_VM.has(text)) return "unknown";
  }
  if (isQuoted && BEFORE_QUOTED_VM.test(before)) return "vm";
  if (isOurs && !isOtherThing && !KEYWORD.test(text) && !FILE_NAME.test(text)) return "unknown";
  return undefined;
}
