// SPDX-License-Identifier: GPL-2.0-or-later

/** A well-formed public key without a comment. Nobody has its private key. */
export function publicKey(letter = "A"): string {
  return `ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIA${letter.repeat(42)}`;
}
