// SPDX-License-Identifier: GPL-2.0-or-later
/** Hashes passwords with WebCrypto's Argon2id, one at a time. */
import { timingSafeEqual } from "node:crypto";
import * as z from "zod";
import { Semaphore } from "../../../std/semaphore.ts";

/**
 * The memory is in KiB. OWASP asks for 19 MiB, but only from 32 MiB does glibc always map a buffer by itself
 * and unmap it again; see M_MMAP_THRESHOLD in mallopt(3). Smaller ones pile up, since they are aligned, and
 * memalign(3) does not reuse a free chunk of the same size.
 */
const COST = { memory: 32_768, passes: 2 } as const;
const SALT_BYTES = 16;
const HASH_BITS = 256;

/** A hash has its cost, so that a later version can raise it. */
export const PasswordHash = z.object({
  memory: z.int(),
  passes: z.int(),
  salt: z.base64(),
  hash: z.base64(),
});
export type PasswordHash = z.output<typeof PasswordHash>;

/** Stands in for an account that does not exist, so that its login takes as long. Nothing matches it. */
export const NO_PASSWORD: PasswordHash = {
  ...COST,
  salt: new Uint8Array(SALT_BYTES).toBase64(),
  hash: new Uint8Array(HASH_BITS / 8).toBase64(),
};

/** However many log in at once, they take the memory of one hash, and one core. */
const hashing = new Semaphore(1);

export async function hashPassword(password: string): Promise<PasswordHash> {
  const salt = crypto.getRandomValues(new Uint8Array(SALT_BYTES)).toBase64();
  const hash = await derive(password, { ...COST, salt });
  return { ...COST, salt, hash: hash.toBase64() };
}

/** @param signal ends the wait for other hashes */
export async function isPassword(
  password: string,
  stored: PasswordHash,
  signal?: AbortSignal,
): Promise<boolean> {
  return timingSafeEqual(await derive(password, stored, signal), Uint8Array.fromBase64(stored.hash));
}

function derive(
  password: string,
  { memory, passes, salt }: Omit<PasswordHash, "hash">,
  signal?: AbortSignal,
): Promise<Uint8Array> {
  return hashing.run(async () => {
    // Keyboards and systems compose accented letters differently.
    const bytes = new TextEncoder().encode(password.normalize("NFKC"));
    const key = await crypto.subtle.importKey("raw-secret" as "raw", bytes, "Argon2id", false, [
      "deriveBits",
    ]);
    const algorithm = {
      name: "Argon2id",
      nonce: Uint8Array.fromBase64(salt),
      parallelism: 1,
      memory,
      passes,
    };
    return new Uint8Array(await crypto.subtle.deriveBits(algorithm, key, HASH_BITS));
  }, signal);
}
