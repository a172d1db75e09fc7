// SPDX-License-Identifier: GPL-2.0-or-later

/** How many strings make up a public key of each type (RFC 4253 §6.6, 5656, 8709; OpenSSH's PROTOCOL.u2f). */
const FIELDS: readonly (readonly [RegExp, number])[] = [
  [/^ssh-ed25519$/, 2],
  [/^(ssh-rsa|ecdsa-sha2-nistp\d+|sk-ssh-ed25519@openssh\.com)$/, 3],
  [/^sk-ecdsa-sha2-nistp256@openssh\.com$/, 4],
  [/^ssh-dss$/, 5],
];

/**
 * Why sshd would ignore the key in a line of authorized_keys, such as after an incomplete copy and paste.
 * Undefined if it is whole, or of an unknown type.
 */
export function damagedKeyProblem(line: string): string | undefined {
  const [, type = "", body = ""] = /(?:^|\s)((?:ssh|ecdsa|sk)-[\w@.-]+)\s+([A-Za-z0-9+/]+=*)/.exec(line) ??
    [];
  const count = FIELDS.find(([types]) => types.test(type))?.[1];
  if (count === undefined || isWhole(body, type, count)) return undefined;
  return `the ${type} key that ends in "${body.slice(-8)}" is cut off or damaged; copy its whole line again`;
}

function isWhole(base64: string, type: string, count: number): boolean {
  if (base64.length % 4 !== 0 || base64.endsWith("===")) return false;
  const bytes = atob(base64);
  let at = 0;
  for (let field = 0; field < count; field++) {
    at += 4 + [...bytes.slice(at, at + 4)].reduce((length, byte) => 256 * length + byte.charCodeAt(0), 0);
  }
  return at === bytes.length && bytes.startsWith(type, 4);
}
