// SPDX-License-Identifier: GPL-2.0-or-later
/** Checks the files in an OVA against its manifest (DMTF DSP0243 §5.1). That finds damage, not forgery. */
import { createHash } from "node:crypto";
import { VirtxError } from "../model/error.ts";
import type { Files } from "../posix/files.ts";
import { archiveEntries } from "./foreign_images.ts";
import type { TarEntry } from "./tar.ts";

const MANIFEST_MAX_BYTES = 1 << 16;
const PIECE_BYTES = 4 << 20;
const LINE = /^SHA-?(1|256|512) ?\((.+)\) ?= ?([0-9a-f]+)$/i;

/**
 * Does nothing if the archive has no manifest.
 * @param file its real path
 * @throws VirtxError invalid, cancelled
 */
export async function requireManifestTrue(files: Files, file: string, signal?: AbortSignal): Promise<void> {
  const entries = await archiveEntries(files, file) ?? [];
  const manifest = entries.find(({ name }) => /\.mf$/i.test(name));
  if (manifest === undefined) return;
  const refusal = (why: string) => new VirtxError("invalid", `its manifest ${why}`);
  if (manifest.size > MANIFEST_MAX_BYTES) throw refusal("is too large");
  const text = new TextDecoder().decode(await files.readStart(file, manifest.size, manifest.offset));
  const seen = new Set<string>();
  for (const line of text.split("\n").map((line) => line.trim()).filter(Boolean)) {
    const [, bits, name, digest] = LINE.exec(line) ?? [];
    if (name === undefined) throw refusal("has a line that is no SHA-1, SHA-256 or SHA-512 of a file");
    const entry = entries.find((one) => one.name === name), quoted = JSON.stringify(name);
    if (entry === undefined) throw refusal(`names ${quoted}, which the archive lacks`);
    // Otherwise a small manifest could have a large disk read a thousand times.
    if (seen.has(name)) throw refusal(`names ${quoted} twice`);
    seen.add(name);
    if (await digestOf(files, file, entry, `sha${bits}`, signal) !== digest?.toLowerCase()) {
      throw refusal(`has another checksum for ${quoted}, so the archive is damaged`);
    }
  }
}

async function digestOf(
  files: Files,
  file: string,
  { offset, size }: TarEntry,
  algorithm: string,
  signal: AbortSignal | undefined,
): Promise<string> {
  const hash = createHash(algorithm);
  for (let at = 0; at < size; at += PIECE_BYTES) {
    if (signal?.aborted) throw new VirtxError("cancelled", "it was cancelled");
    hash.update(await files.readStart(file, Math.min(PIECE_BYTES, size - at), offset + at));
  }
  return hash.digest("hex");
}
