// SPDX-License-Identifier: GPL-2.0-or-later
/** Which parts of tags and other free text are secrets, both in the audit log and in answers. */
import type { CustomField } from "./vm.ts";

/** Stands for a secret. */
export const HIDDEN = "(hidden)";

/** Names that users give to a custom field with a secret. */
const SECRET_NAME = /passw|passphrase|secret|token|credential|(api|private|access).?key/i;
const PEM_START = "-----BEGIN";

export function isSecretName(name: string): boolean {
  return SECRET_NAME.test(name);
}

/** A quick test of any text, such as a whole answer in JSON. If it fails, none of its tags has a secret. */
export function mayHaveSecretTag(text: string): boolean {
  return isSecretName(text) || text.includes(PEM_START) || text.includes("://");
}

/** A tag with placeholders for its secrets. It is the same object if it has none. */
export function shownTag(tag: CustomField): CustomField {
  const { name, value } = tag;
  const shown = value !== "" && isSecretName(name) ? HIDDEN : shownText(value);
  return shown === value ? tag : { name, value: shown };
}

/** The same for NAME=VALUE, as a preset has it. */
export function shownTagText(text: string): string {
  const [name = "", value] = text.split(/=(.*)/s);
  return value === undefined ? text : `${name}=${shownTag({ name, value }).value}`;
}

/** Whether a value has a placeholder from {@link shownTag}. */
export function hasPlaceholder(value: string): boolean {
  return value === HIDDEN || /:\/\/\S*\(hidden\)/.test(value);
}

/** Hides keys, and the secrets of URLs. */
export function shownText(text: string): string {
  return text.includes(PEM_START) ? HIDDEN : withoutUrlSecrets(text);
}

/** Hides the logins of the URLs in a text, and their queries, which sign downloads. */
export function withoutUrlSecrets(text: string): string {
  return text.replace(/:\/\/[^\s"]+/g, (url) => {
    // An unescaped ? in a password looks like the start of a query.
    if (/^[^?]*\?.*@/.test(url)) return `://${HIDDEN}`;
    const [address = "", query] = url.split("?", 2);
    return address.replace(/^:\/\/.*@/, `://${HIDDEN}@`) + (query === undefined ? "" : `?${HIDDEN}`);
  });
}
