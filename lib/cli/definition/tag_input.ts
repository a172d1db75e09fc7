// SPDX-License-Identifier: GPL-2.0-or-later
import type { TagChange } from "../../model/api.gen.ts";
import { VirtxError } from "../../model/error.ts";

/** Selectors need a value, so a plain word gets one. */
export function completeTag(typed: string): string {
  const tag = typed.trim();
  return tag === "" || tag.includes("=") ? tag : `${tag}=true`;
}

/** The request for the tags and names that a user has typed. @throws VirtxError invalid */
export function parseTagChange(tags: readonly string[], remove: readonly string[]): TagChange {
  // It would match no name, and so seem to succeed.
  const withValue = remove.find((name) => name.includes("="));
  if (withValue !== undefined) {
    throw new VirtxError("invalid", `To remove a tag, give only its name, not ${JSON.stringify(withValue)}`);
  }
  const set = tags.map((tag) => {
    const [name, value] = completeTag(tag).split(/=(.*)/s);
    if (!name) throw new VirtxError("invalid", `A tag must be name=value, not ${JSON.stringify(tag)}`);
    return { name, value };
  });
  return { set, remove };
}
