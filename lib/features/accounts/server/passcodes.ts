// SPDX-License-Identifier: GPL-2.0-or-later
/** The second factor: a TOTP code (RFC 6238), or a recovery code in its place. */
import { Secret, TOTP } from "otpauth";
import { invalidRequest } from "../../../http/body.ts";
import { sha256 } from "../../../std/sha256.ts";

const SEED_BYTES = 20;
const RECOVERY_CODES = 10;
/** From 112 bits on, a code needs no salted, slow hash (OWASP ASVS 5.0, 6.5.2). */
const RECOVERY_BYTES = 15;

/** What a right passcode uses up. */
export type Passcode = { readonly step: number } | { readonly recovery: string };

/** A new seed in base 32, and the URI that authenticator apps scan. */
export function newSeed(userName: string, issuer: string): { readonly seed: string; readonly uri: string } {
  const secret = new Secret({ size: SEED_BYTES });
  return { seed: secret.base32, uri: new TOTP({ issuer, label: userName, secret }).toString() };
}

export function newRecoveryCodes(): { readonly codes: readonly string[]; readonly hashes: string[] } {
  const codes = Array.from(
    { length: RECOVERY_CODES },
    () => new Secret({ size: RECOVERY_BYTES }).base32.toLowerCase().replace(/.{4}(?!$)/g, "$&-"),
  );
  return { codes, hashes: codes.map((code) => sha256(compact(code))) };
}

/** Names a used recovery code on the shared storage, where its stored hash must not be. */
export function recoveryId(hash: string): string {
  return sha256(`used ${hash}`).slice(0, 16);
}

/**
 * Undefined if it is wrong. It does not know which codes were used.
 * @param now UTC milliseconds
 * @param isStrict whether the codes before and after the present one are wrong
 */
export function readPasscode(
  typed: string,
  { seed, recovery }: { readonly seed: string; readonly recovery: readonly string[] },
  now: number,
  isStrict = false,
): Passcode | undefined {
  const token = compact(typed);
  const hash = sha256(token);
  if (recovery.includes(hash)) return { recovery: recoveryId(hash) };
  if (!/^\d{6}$/.test(token)) return undefined;
  const totp = new TOTP({ secret: Secret.fromBase32(seed) });
  const offset = totp.validate({ token, timestamp: now, window: isStrict ? 0 : 1 });
  return offset === null ? undefined : { step: totp.counter({ timestamp: now }) + offset };
}

/**
 * The step of a code that shows that an app has a new seed.
 * @throws VirtxError invalid, for this field
 */
export function stepOfFirstCode(
  field: string,
  { seed, passcode }: { readonly seed: string; readonly passcode: string },
  now: number,
  isStrict: boolean | undefined,
): number {
  const proof = readPasscode(passcode, { seed, recovery: [] }, now, isStrict);
  if (proof && "step" in proof) return proof.step;
  const message = "is wrong; check that the clocks of your device and of the host are right";
  throw invalidRequest([{ field, message }]);
}

/** Apps show a code in groups, and people type it as they see it. */
function compact(code: string): string {
  return code.normalize("NFKC").replace(/[\s-]/g, "").toLowerCase();
}
