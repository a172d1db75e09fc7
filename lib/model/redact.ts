// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Removes credentials from logs and settings. This is the second line of defence: we only hand out listed
 * sources, and no key file, secret, VM definition or serial log is among them.
 */
const HIDDEN = "[redacted]";

/** How the names of confidential settings and fields end. */
const SECRET_NAME =
  "(?:passw(?:or)?d(?:_in)?|passphrase|\\bpass|secret|token|credentials?|authorization|cookie|rpc_auth|key)";
const SECRET_FIELD = new RegExp(`${SECRET_NAME}$`, "i");
/** A string inside a JSON string, a quoted one, or a word. */
const VALUE = String.raw`\\".*?(?:(?<!\\)\\"|$)|"(?:[^"\\\n]|\\.)*"?|'[^'\n]*'?|(?:(?:Bearer|Basic) )?\S+`;

const RULES: readonly (readonly [RegExp, string])[] = [
  [/-----BEGIN [A-Z ]*PRIVATE KEY-----[^]*?(?:-----END [A-Z ]*-----|$)/g, HIDDEN],
  [/^[A-Za-z0-9+/=\s]*-----END [A-Z ]*PRIVATE KEY-----/, HIDDEN], // the tail of a log may begin inside a key
  [/(vx[a-z]_)[\w-]{16,}/g, `$1${HIDDEN}`],
  [/\beyJ[\w-]{8,}\.[\w-]+\.[\w-]*/g, HIDDEN], // JWT
  [/\bAQ[A-Za-z0-9+/]{36}==/g, HIDDEN], // CephX
  [/(:\/\/)[^\s"]{1,512}@/g, `$1${HIDDEN}@`],
  // The path of a webhook and the query of a signed URL are credentials.
  [/(https?:\/\/[^\s/?#"'\\]+)[/?#][^\s"\\]+/gi, `$1/${HIDDEN}`],
  // QEMU's arguments that carry keys, or data for the guest. A quoted one can span lines.
  [/(-smbios|-fw_cfg|-append|-object(?= \S*secret)) (?:'[^']*'(?:\\''[^']*')*)?.*/g, `$1 ${HIDDEN}`],
  [new RegExp(String.raw`(${SECRET_NAME}\\?["']?[ \t]*[=:][ \t]*)(?:${VALUE})`, "gim"), `$1${HIDDEN}`],
  [/(Bearer |--password )\S+/g, `$1${HIDDEN}`],
];

export function redactText(text: string): string {
  return RULES.reduce((rest, [pattern, replacement]) => rest.replace(pattern, replacement), text);
}

/** Formats data as JSON without credentials. @param omitted the names of fields to leave out */
export function redactedJson(data: unknown, omitted: readonly string[] = []): string {
  return JSON.stringify(data, (name, value) => {
    if (omitted.includes(name)) return undefined;
    if (typeof value !== "string" || value === "") return value;
    return SECRET_FIELD.test(name) ? HIDDEN : redactText(value);
  }, 2) + "\n";
}
