// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import { VirtxError } from "../../model/error.ts";
import { parseChecksum, requireChecksum } from "../../model/storage/image.ts";
import { outsideClient } from "../../posix/outside_client.ts";
import { reasonOf } from "../../posix/reason.ts";
import { ByteBuffer } from "../../std/bytes.ts";

/** A server that sends nothing for this long is given up. */
const SILENCE_MS = 60_000;

/** What to fetch. */
export interface Download {
  readonly url: string;
  /** See {@link parseChecksum}. */
  readonly checksum: string;
  readonly maxBytes: number;
  /** `total` is 0 if the server does not tell it. */
  readonly progress: (done: number, total: number) => void;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Fetches a file. Redirects are followed, because the checksum decides whether it is the right one.
 * @throws VirtxError unreachable, no_space, cancelled; invalid: it has another checksum
 */
export async function* download(
  { url, checksum, maxBytes, progress, signal }: Download,
): AsyncGenerator<Uint8Array> {
  const wanted = parseChecksum(checksum);
  if (wanted === undefined) throw new VirtxError("invalid", "a download needs a checksum");
  const hash = createHash(wanted.algorithm);
  let done = 0;
  for await (const { piece, total } of pieces(url, signal)) {
    if (Math.max(total, done += piece.length) > maxBytes) {
      throw new VirtxError("no_space", `it is larger than the ${maxBytes / 2 ** 20} MiB that can be spared`);
    }
    hash.update(piece);
    yield piece;
    progress(done, total);
  }
  await requireChecksum(checksum, () => hash.digest("hex"));
}

/** Fetches a small text, such as a checksum file. @throws VirtxError unreachable; invalid: it is too large */
export async function downloadText(url: string, maxBytes: number, signal?: AbortSignal): Promise<string> {
  const text = new ByteBuffer();
  for await (const { piece } of pieces(url, signal)) {
    text.append(piece);
    if (text.length > maxBytes) throw new VirtxError("invalid", `it is larger than ${maxBytes} bytes`);
  }
  return new TextDecoder().decode(text.bytes);
}

async function* pieces(url: string, cancelled: AbortSignal | undefined) {
  const silent = new AbortController();
  const watch = () => setTimeout(() => silent.abort(), SILENCE_MS);
  let timer = watch();
  try {
    using client = await outsideClient(url);
    const signal = AbortSignal.any([silent.signal, ...cancelled ? [cancelled] : []]);
    // The checksum is that of the bytes as they are sent.
    const response = await fetch(url, { client, signal, headers: { "accept-encoding": "identity" } });
    if (!response.ok) {
      await response.body?.cancel();
      throw new VirtxError("unreachable", `the server answers ${response.status}`);
    }
    const total = Number(response.headers.get("content-length")) || 0;
    for await (const piece of response.body ?? []) {
      clearTimeout(timer);
      yield { piece, total };
      timer = watch();
    }
  } catch (cause) {
    if (cause instanceof VirtxError) throw cause;
    // The runtime's reason repeats the URL, which may have a password or a token.
    const reason = reasonOf(cause).replace(/https?:\/\/[^\s)]+/g, "the server");
    const why = silent.signal.aborted ? `the server has sent nothing for ${SILENCE_MS / 1_000} s` : reason;
    throw new VirtxError("unreachable", why);
  } finally {
    clearTimeout(timer);
  }
}
