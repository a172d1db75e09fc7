// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The Serf tag with a host's capabilities. All tags share 512 bytes, too few for dozens of names. So the tag
 * is a row of fields with four characters each:
 *
 * 1. The hash of the release which set the tag. Readers ignore a tag that another release has left behind.
 * 2. A number, which says how many of the numbered capabilities the host has. It begins with a character
 *    that no hash has.
 * 3. The hash of each other name.
 *
 * A host recognizes the names that it knows, and has no use for others.
 */
import { createHash } from "node:crypto";
import { NUMBERED_CAPABILITIES } from "../../model/cluster/numbered_capabilities.ts";

const FIELD_LENGTH = 4;
const NUMBER_FIELD = /^\.\d{3}$/;

/** How many hashes of names fit beside the number and the longest values of the other tags. */
const LISTED_CAPABILITIES_MAX = 63;

/** A cluster runs only a few releases at once. */
const CACHED_TAGS_MAX = 32;

/** @throws Error if too many names are not numbered, or two have the same hash: number the new one */
export function capabilityTag(
  names: ReadonlySet<string>,
  release: string,
  numbered: readonly string[] = NUMBERED_CAPABILITIES,
): string {
  const firstMissing = numbered.findIndex((name) => !names.has(name));
  const count = firstMissing === -1 ? numbered.length : firstMissing;
  const listed = names.difference(new Set(numbered.slice(0, count)));
  if (listed.size > LISTED_CAPABILITIES_MAX) {
    throw new Error(`A host can list ${LISTED_CAPABILITIES_MAX} capabilities, not ${listed.size}`);
  }
  const number = `.${String(count).padStart(FIELD_LENGTH - 1, "0")}`;
  return [shortHash(release), number, ...byHash(listed).keys()].join("");
}

/** Reads the tags of other hosts. Each change of the membership reads all again, so results are cached. */
export class CapabilityTagReader {
  readonly #names: ReadonlyMap<string, string>;
  readonly #numbered: readonly string[];
  readonly #cache = new Map<string, ReadonlySet<string> | undefined>();

  constructor(knownNames: readonly string[], numbered: readonly string[] = NUMBERED_CAPABILITIES) {
    this.#names = byHash(new Set(knownNames));
    this.#numbered = numbered;
  }

  /** The known names in a tag. Undefined if there is no tag, or if another release has left it behind. */
  read(tag: string | undefined, release: string): ReadonlySet<string> | undefined {
    if (tag === undefined) return undefined;
    if (this.#cache.size > CACHED_TAGS_MAX) this.#cache.clear();
    return this.#cache.getOrInsertComputed(`${release}\n${tag}`, () => {
      if (!tag.startsWith(shortHash(release))) return undefined;
      const second = tag.slice(FIELD_LENGTH, 2 * FIELD_LENGTH);
      const names = NUMBER_FIELD.test(second) ? this.#numbered.slice(0, Number(second.slice(1))) : [];
      for (let at = FIELD_LENGTH; at < tag.length; at += FIELD_LENGTH) {
        const name = this.#names.get(tag.slice(at, at + FIELD_LENGTH));
        if (name !== undefined) names.push(name);
      }
      return new Set(names.sort());
    });
  }
}

function byHash(names: ReadonlySet<string>): ReadonlyMap<string, string> {
  const hashed = new Map<string, string>();
  for (const name of names) {
    const first = hashed.getOrInsert(shortHash(name), name);
    if (first !== name) throw new Error(`The capabilities "${first}" and "${name}" have the same hash`);
  }
  return hashed;
}

function shortHash(text: string): string {
  return createHash("sha256").update(text).digest("base64url").slice(0, FIELD_LENGTH);
}
