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
  "entry of the trash": "no_such_trash_entry",
  "pool": "no_such_pool",
  "LUN": "no_such_pool",
} as const satisfies Readonly<Record<string, ErrorCode>>;

/** The shortest beginning of a UUID that is accepted. Shorter ones are probably typing mistakes. */
const PREFIX_MIN = 4;
/** The most candidates that are listed. */
const LISTED_MAX = 10;

/** How candidates with the same name are told apart. */
export interface Distinction<T> {
  /** A longer name that is unique: "virt1/web1". */
  readonly path?: (candidate: T) => string;
  /** What is listed beside name and UUID. */
  readonly about?: (candidate: T) => string;
  /**
   * Whether the user sees nothing of the one that is found before it is gone. Then its name has to be whole,
   * since a script that deletes "web1" again must not find "web10". Beginnings of UUIDs are accepted.
   */
  readonly isUnasked?: boolean | undefined;
}

/**
 * Finds the one that a user's reference names: by its name, its UUID, its path, or an unambiguous beginning
 * of any of them. A whole match wins over a beginning, a name over a UUID, and a UUID over a path. An empty
 * reference names nothing: it usually is a variable that a script has not set.
 * @throws VirtxError not_found; conflict, with the candidates, if it is ambiguous
 */
export function resolve<T extends Named>(
  ref: string,
  all: readonly T[],
  what: keyof typeof MISSING,
  distinction: Distinction<T> = {},
): T {
  const path = (candidate: T) => distinction.path?.(candidate) ?? "";
  const rules: ((candidate: T) => boolean)[] = [
    ({ name }) => name === ref,
    ({ uuid }) => uuid === ref.toLowerCase(),
    (candidate) => path(candidate) === ref,
    (candidate) => begins(candidate, ref) || (ref.includes("/") && path(candidate).startsWith(ref)),
  ];
  if (distinction.isUnasked) rules.splice(-1, 1, ({ uuid }) => beginsUuid(uuid, ref));
  for (const rule of ref === "" ? [] : rules) {
    const found = all.filter(rule);
    const [only, ...others] = found;
    if (only !== undefined && others.length === 0) return only;
    if (only !== undefined) throw ambiguous(ref, found, what, distinction);
  }
  const near = distinction.isUnasked && ref !== "" ? all.find(({ name }) => name.startsWith(ref)) : undefined;
  const hint = near === undefined
    ? ""
    : `; with --yes or --force the beginning of a name, as of ${JSON.stringify(near.name)}, is not enough`;
  throw new VirtxError(MISSING[what], `There is no ${what} ${JSON.stringify(ref)}${hint}`);
}

function begins({ name, uuid }: Named, ref: string): boolean {
  return name.startsWith(ref) || beginsUuid(uuid, ref);
}

function beginsUuid(uuid: string, ref: string): boolean {
  return ref.length >= PREFIX_MIN && uuid.startsWith(ref.toLowerCase());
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
      what.startsWith("entry ") ? "entries of the trash" : `${what}s`
    }; use more of ${more}:\n` +
      lines.join("\n"),
  );
}
