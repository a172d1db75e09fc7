// SPDX-License-Identifier: GPL-2.0-or-later
import type { AnswerOf, QueryOf } from "./routes.ts";

const PART_MIN_BYTES = 256 << 10, PART_MS = 2_000, PART_MAX_BYTES = 64 << 20;
/** More than a host writes at once. After a power failure, the last write may have left a hole. */
const REPEATED_BYTES = 8 << 20;

/**
 * Sends what an upload lacks of a file. Parts adapt to the link, so that none runs into a server's timeout.
 * @param put sends these bytes of the file
 * @param progress gets the bytes that have arrived, and the rate
 */
export async function sendFile(
  upload: AnswerOf<"GET /uploads/{name}">,
  { name, size }: { readonly name: string; readonly size: number },
  put: (query: QueryOf<"PUT /uploads/{name}">, start: number, end: number) => Promise<unknown>,
  progress: (done: number, bytesPerMs: number) => void,
): Promise<void> {
  const found = upload.files.find((file) => file.name === name);
  if (found?.complete) return;
  // The first part is empty: a server that refuses a large body may hang up before its answer is read.
  for (let at = Math.max(0, (found?.size ?? 0) - REPEATED_BYTES), length = 0;;) {
    const began = performance.now();
    await put({ file: name, size: `${size}`, offset: `${at}` }, at, at += length);
    if (at === size) return;
    const rate = length / (performance.now() - began || 1);
    progress(at, rate);
    length = Math.min(size - at, PART_MAX_BYTES, Math.max(PART_MIN_BYTES, Math.ceil(rate * PART_MS)));
  }
}
