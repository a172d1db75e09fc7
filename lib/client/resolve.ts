// SPDX-License-Identifier: GPL-2.0-or-later
import { type ErrorCode, VirtxError } from "../model/error.ts";

/** Something with a name and a UUID. */
export interface Named {
  readonly uuid: string;
  readonly name: string;
}

/** Things that can be named, as messages call them, with the error code if nothing has the name. */
const MISSING = {
  "VM": "no_such_vm",
  "host": "no_such_host",
  "operation": "no_such_operation",
  "trash entry": "no_such_trash_entry",
  "pool": "no_such_pool",
  "LUN": "no_such_pool",
} as const satisfies Readonly<Record<string, ErrorCode>>;

/** The shortest beginning of a UUID that is accepted. Shorter ones are probably typing mistakes. */
const PREFIX_MIN = 4;
/** From this length on, the start of a UUID is a short ID. Fewer digits can be a name, such as "db01". */
const SHORT_ID_MIN = 8;
/** The same for operations and trash entries, whose first 15 characters only identify a host. */
const SHORT_OPERATION_ID_MIN = 18;
/** The most candidates that are listed. */
const LISTED_MAX = 10;

/** How candidates with the same name are told apart. */
export interface Distinction<T> {
  /** A longer name that is unique: "virt1/web1". */
  readonly path?: (candidate: T) => string;
  /** What is listed beside name and UUID. */
  readonly about?: (candidate: T) => string;
}

/**
 * Called before a prefix match is used. Throws to reject it.
 * @param match `"we" matches VM "web1"`
 */
export type PrefixGuard = (match: string) => void | Promise<void>;

/** What a reference can name. */
export type ObjectKind = keyof typeof MISSING;

export interface ResolveOptions<T> extends Distinction<T> {
  /** Without it, prefixes match nothing: a script that deletes "web1" twice must not find "web10". */
  readonly guard?: PrefixGuard | undefined;
  /**
   * Explains, if the reference is the exact name of something that is no candidate, such as a deleted VM. It
   * is then no prefix. Only called if a prefix would match.
   */
  readonly elsewhere?: () => Promise<string | undefined>;
}

/**
 * Finds an object by its name, UUID, path or short ID, in this order. An empty reference names nothing: it
 * usually is a variable that a script has not set.
 * @throws VirtxError ambiguous_name, with the candidates
 */
export function exactMatch<T extends Named>(
  ref: string,
  all: readonly T[],
  what: ObjectKind,
  distinction: Distinction<T> = {},
): T | undefined {
  const isOperationId = ["no_such_operation", "no_such_trash_entry"].includes(MISSING[what]);
  const shortId = isOperationId ? SHORT_OPERATION_ID_MIN : SHORT_ID_MIN;
  const rules: ((candidate: T) => boolean)[] = [
    ({ name }) => name === ref,
    ({ uuid }) => uuid === ref.toLowerCase(),
    (candidate) => distinction.path?.(candidate) === ref,
    ({ uuid }) => ref.length >= shortId && uuid.startsWith(ref.toLowerCase()),
  ];
  for (const rule of ref === "" ? [] : rules) {
    const found = all.filter(rule);
    if (found.length > 1) throw ambiguous(ref, found, what, distinction);
    if (found.length === 1) return found[0];
  }
  return undefined;
}

/**
 * Finds the object that a user means: the exact match, or else the only prefix match, if the guard allows it.
 * No other place may match prefixes.
 * @throws VirtxError not_found; ambiguous_name, with the candidates; what the guard throws
 */
export async function resolve<T extends Named>(
  ref: string,
  all: readonly T[],
  what: ObjectKind,
  options: ResolveOptions<T> = {},
): Promise<T> {
  const exact = exactMatch(ref, all, what, options);
  if (exact !== undefined) return exact;
  const { path, guard, elsewhere } = options;
  const quoted = JSON.stringify(ref);
  const absence = what === "trash entry" ? `${quoted} is not in the trash` : `There is no ${what} ${quoted}`;
  const missing = (hint = "") => new VirtxError(MISSING[what], absence + hint);
  const found = all.filter((one) =>
    one.name.startsWith(ref) || (ref.length >= PREFIX_MIN && one.uuid.startsWith(ref.toLowerCase())) ||
    (ref.includes("/") && path?.(one).startsWith(ref))
  );
  const [first] = found;
  if (ref === "" || first === undefined) throw missing();
  const other = await elsewhere?.();
  if (other !== undefined) throw missing(`: ${other}`);
  const name = JSON.stringify(first.name);
  if (guard === undefined) {
    throw missing(`; a prefix is not enough here: if you mean ${name}, write it in full`);
  }
  if (found.length > 1) throw ambiguous(ref, found, what, options);
  await guard(`${JSON.stringify(ref)} matches ${what} ${name}`);
  return first;
}

function ambiguous<T extends Named>(
  ref: string,
  found: readonly T[],
  what: string,
  { path, about }: Distinction<T>,
): VirtxError {
  const lines = found.slice(0, LISTED_MAX).map((one) => {
    const names = one.name === one.uuid ? [] : [path?.(one) ?? one.name];
    return `  ${[one.uuid, ...names, about?.(one) ?? ""].join("  ")}`.trimEnd();
  });
  const named = found.some(({ name, uuid }) => name !== uuid);
  const more = named ? `the name, or ${path ? "one of these" : "the UUID"}` : "it";
  if (found.length > LISTED_MAX) lines.push(`  … and ${found.length - LISTED_MAX} more`);
  return new VirtxError(
    "ambiguous_name",
    `${JSON.stringify(ref)} matches ${found.length} ${
      what === "trash entry" ? "trash entries" : `${what}s`
    }; use more of ${more}:\n` +
      lines.join("\n"),
  );
}
