// SPDX-License-Identifier: GPL-2.0-or-later
import { errorMessage, VirtxError } from "../../model/error.ts";
import { reasonOf } from "../../posix/reason.ts";
import { decodeText } from "../../std/text.ts";

/** Keeps a disk image that was named by mistake, or a gzip bomb, out of memory. */
const MAX_MIB = 16;

/**
 * Reads a text file, or standard input if the path is "-". It is unpacked if it is gzipped, as cloud-init's
 * documents often are. It is UTF-8 unless a byte order mark says otherwise. Nothing else is altered.
 * @param o.hint is added to the message if there is no such file
 * @param o.flag the flag that names the file, for the message
 * @throws VirtxError invalid
 */
export async function readText(
  path = "-",
  o: { readonly hint?: string; readonly flag?: string } = {},
): Promise<string> {
  try {
    const bytes = await readLimited((path === "-" ? Deno.stdin : await Deno.open(path)).readable);
    if (bytes[0] !== 0x1f || bytes[1] !== 0x8b) return decode(bytes);
    return decode(await readLimited(new Blob([bytes]).stream().pipeThrough(new DecompressionStream("gzip"))));
  } catch (cause) {
    const name = path === "-" ? "standard input" : JSON.stringify(path);
    const why = reasonOf(cause) + (cause instanceof Deno.errors.NotFound ? o.hint ?? "" : "");
    throw new VirtxError("invalid", `${o.flag ? `${o.flag}: cannot` : "Cannot"} read ${name}: ${why}`, {
      cause,
    });
  }
}

/**
 * Reads a file of public SSH keys.
 * @throws VirtxError invalid: it has none, unless `mayBeEmpty`
 */
export async function readPublicKeys(
  path: string,
  { mayBeEmpty = false } = {},
): Promise<readonly string[]> {
  const text = await readText(path);
  if (text.includes("PRIVATE KEY")) {
    throw new VirtxError("invalid", `${JSON.stringify(path)} is a private key; the public one ends in .pub`);
  }
  const keys = text.split(/[\r\n]/).map((line) => line.trim()).filter((line) => !/^(#|$)/.test(line));
  if (keys.length === 0 && !mayBeEmpty) {
    throw new VirtxError("invalid", `${JSON.stringify(path)} contains no SSH key`);
  }
  return keys;
}

async function readLimited(
  stream: ReadableStream<Uint8Array<ArrayBuffer>>,
): Promise<Uint8Array<ArrayBuffer>> {
  const chunks: Uint8Array<ArrayBuffer>[] = [];
  let length = 0;
  for await (const chunk of stream) {
    length += chunk.length;
    if (length > MAX_MIB * 2 ** 20) throw new RangeError(`it is larger than ${MAX_MIB} MiB`);
    chunks.push(chunk);
  }
  return new Uint8Array(await new Blob(chunks).arrayBuffer());
}

function decode(bytes: Uint8Array): string {
  let text: string;
  try {
    text = decodeText(bytes);
  } catch (error) {
    throw new TypeError(`${errorMessage(error)}; save it as UTF-8`);
  }
  if (!text.includes("\0")) return text;
  throw new TypeError("it is binary, UTF-32, or UTF-16 without a byte order mark; save it as UTF-8");
}
