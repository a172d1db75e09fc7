// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";

const SYMBOLS = {
  // int gnutls_hash_fast(gnutls_digest_algorithm_t algorithm, const void *text, size_t length, void *digest);
  gnutls_hash_fast: { parameters: ["i32", "buffer", "usize", "buffer"], result: "i32" },
} as const satisfies Deno.ForeignLibraryInterface;
const GNUTLS_DIG_SHA256 = 6;

/** The SHA-256 of a line in hexadecimal digits. Empty without a line. */
export function hashOf(line: string | undefined): string {
  return line === undefined ? "" : createHash("sha256").update(line).digest("hex");
}

/**
 * {@link hashOf} for very many lines, by the GnuTLS that libvirt needs anyway. Each hash of node:crypto keeps
 * native memory until V8's next full collection, which adds up to 190 MiB for a full audit log.
 */
export class LineHasher implements Disposable {
  readonly #library: Deno.DynamicLibrary<typeof SYMBOLS> | undefined;
  readonly #encoder = new TextEncoder();
  readonly #text = new Uint8Array(4_096);
  readonly #digest = new Uint8Array(new ArrayBuffer(32));

  constructor() {
    try {
      this.#library = Deno.dlopen("libgnutls.so.30", SYMBOLS);
    } catch {
      // node:crypto gives the same results.
    }
  }

  hash(line: string): string {
    const { read, written } = this.#encoder.encodeInto(line, this.#text);
    const isHashed = read === line.length &&
      this.#library?.symbols.gnutls_hash_fast(
        GNUTLS_DIG_SHA256,
        this.#text,
        BigInt(written),
        this.#digest,
      ) === 0;
    return isHashed ? this.#digest.toHex() : hashOf(line);
  }

  [Symbol.dispose](): void {
    this.#library?.close();
  }
}
