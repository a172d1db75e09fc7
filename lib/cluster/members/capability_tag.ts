// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The Serf tag with a host's capabilities. All tags share 512 bytes, too few for dozens of names, so each
 * name travels as a short hash. A host recognizes the names that it knows, and has no use for others.
 *
 * The first hash is that of the release which set the tag. The agent keeps tags when virtxd is downgraded,
 * and an older release does not know that it should remove this one.
 */
import { createHash } from "node:crypto";

const HASH_LENGTH = 4;

/** How many fit beside the longest values of the other tags. */
export const CAPABILITIES_MAX = 64;

/** A cluster runs only a few releases at once. */
const CACHED_TAGS_MAX = 32;

/** @throws Error if there are too many names, or two have the same hash: rename the new one */
export function capabilityTag(names: ReadonlySet<string>, release: string): string {
  if (names.size > CAPABILITIES_MAX) {
    throw new Error(`A host can announce ${CAPABILITIES_MAX} capabilities, not ${names.size}`);
  }
  return [shortHash(release), ...byHash(names).keys()].join("");
}

/** Reads the tags of other hosts. Each change of the membership reads all again, so results are cached. */
export class CapabilityTagReader {
  readonly #names: ReadonlyMap<string, string>;
  readonly #cache = new Map<string, ReadonlySet<string> | undefined>();

  constructor(knownNames: readonly string[]) {
    this.#names = byHash(new Set(knownNames));
  }

  /** The known names in a tag. Undefined if there is no tag, or if another release has left it behind. */
  read(tag: string | undefined, release: string): ReadonlySet<string> | undefined {
    if (tag === undefined) return undefined;
    if (this.#cache.size > CACHED_TAGS_MAX) this.#cache.clear();
    return this.#cache.getOrInsertComputed(`${release}\n${tag}`, () => {
      if (!tag.startsWith(shortHash(release))) return undefined;
      const names = new Set<string>();
      for (let at = HASH_LENGTH; at < tag.length; at += HASH_LENGTH) {
        const name = this.#names.get(tag.slice(at, at + HASH_LENGTH));
        if (name !== undefined) names.add(name);
      }
      return names;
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
  return createHash("sha256").update(text).digest("base64url").slice(0, HASH_LENGTH);
}
