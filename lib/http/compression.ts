// SPDX-License-Identifier: GPL-2.0-or-later
import { delay } from "../std/delay.ts";
import { concatBytes } from "../std/bytes.ts";
import { largeBodyOf, respond, takeCompressible } from "./respond.ts";

type Bytes = Uint8Array<ArrayBuffer>;

/** How much is compressed before other work gets its turn. That takes about a millisecond. */
const PIECE_BYTES = 128 * 1024;
/**
 * How many bodies are compressed at a time. Further ones are sent as they are, so that none waits in memory.
 */
const AT_ONCE_MAX = 4;

/**
 * Compresses long answers with gzip. Level 1 takes a sixth of the time of the usual level, and still leaves
 * only a quarter of a list.
 */
export class Compression {
  /** By the body. A cached list is the same body as long as its entity tag is, so it is compressed once. */
  readonly #packed = new WeakMap<Bytes, Promise<Bytes>>();
  #busy = 0;

  /**
   * Returns the answer to send, at once unless it is compressed.
   * @param isWorthIt whether the way to the client is one on which the size counts
   */
  apply(request: Request, response: Response, isWorthIt: () => boolean): Response | Promise<Response> {
    const body = takeCompressible(response);
    if (body === undefined || request.method !== "GET" || !mayBeEncoded(response)) return response;
    response.headers.append("vary", "accept-encoding");
    if (!wantsGzip(request.headers) || !isWorthIt()) return response;
    const bytes = typeof body === "string" ? new TextEncoder().encode(body) : body;
    if (!this.#packed.has(bytes) && this.#busy >= AT_ONCE_MAX) return response;
    return this.#packed.getOrInsertComputed(bytes, () => this.#pack(bytes))
      .then((packed) => encoded(response, packed));
  }

  async #pack(bytes: Bytes): Promise<Bytes> {
    this.#busy++;
    try {
      return await gzipInPieces(bytes);
    } finally {
      this.#busy--;
    }
  }
}

/** Whether the client accepts gzip (RFC 9110 §12.5.3), and can deal with it. */
function wantsGzip(headers: Headers): boolean {
  const accepted = headers.get("accept-encoding") ?? "";
  // Go asks like this by itself, and then hides the length of the answer. The prototype's client needs it.
  if (accepted === "gzip" && headers.get("user-agent")?.startsWith("Go-http-client/")) return false;
  return accepted.split(",").some((coding) => {
    const [name, weight = "q=1"] = coding.toLowerCase().split(";").map((part) => part.trim());
    return name === "gzip" && Number(weight.slice("q=".length)) > 0;
  });
}

/** A strong entity tag stands for the very bytes (RFC 9110 §8.8.3), and clients send it back in If-Match. */
function mayBeEncoded({ headers }: Response): boolean {
  return /^(application\/json|text\/)/.test(headers.get("content-type") ?? "") &&
    !headers.has("content-encoding") && !headers.get("etag")?.startsWith('"');
}

function encoded(plain: Response, packed: Bytes): Response {
  const response = respond(plain.status, packed, "");
  takeCompressible(response);
  largeBodyOf(plain)?.finish();
  for (const [name, value] of plain.headers) if (name !== "content-length") response.headers.set(name, value);
  response.headers.set("content-encoding", "gzip");
  return response;
}

/** The runtime compresses on the main thread, also in a stream. */
async function gzipInPieces(bytes: Bytes): Promise<Bytes> {
  const { createGzip } = await import("node:zlib");
  const gzip = createGzip({ level: 1, chunkSize: PIECE_BYTES });
  const write = async () => {
    for (let at = 0; at < bytes.length; at += PIECE_BYTES) {
      if (at > 0) await delay(0);
      await new Promise((written) => gzip.write(bytes.subarray(at, at + PIECE_BYTES), written));
    }
    gzip.end();
  };
  const [pieces] = await Promise.all([Array.fromAsync<Uint8Array>(gzip), write()]);
  return concatBytes(pieces);
}
