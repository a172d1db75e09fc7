// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import { reasonOf } from "../../posix/reason.ts";

/** Keeps a disk image that was named by mistake, or a gzip bomb, out of memory. */
const MAX_MIB = 16;

/**
 * Reads a UTF-8 text file, or standard input if the path is "-". It is unpacked if it is gzipped, and a byte
 * order mark is dropped. Nothing else is altered.
 * @param o.hint is added to the message if there is no such file
 * @param o.flag the flag that names the file, for the message
 * @param o.isLossy replace what is not UTF-8 instead of refusing it, as 0.2 did
 * @throws VirtxError invalid
 */
export async function readText(
  path = "-",
  o: { readonly hint?: string; readonly flag?: string; readonly isLossy?: boolean } = {},
): Promise<string> {
  try {
    const bytes = await readLimited((path === "-" ? Deno.stdin : await Deno.open(path)).readable);
    if (bytes[0] !== 0x1f || bytes[1] !== 0x8b) return decode(bytes, o.isLossy);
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
  { mayBeEmpty = false, isLossy = false } = {},
): Promise<readonly string[]> {
  const text = await readText(path, { isLossy });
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

function decode(bytes: Uint8Array, isLossy = false): string {
  const [first = 0, second = 0] = bytes;
  const hasWideMark = first + second === 0xff + 0xfe;
  if (hasWideMark || bytes.includes(0)) {
    throw new TypeError(`it is UTF-16${hasWideMark ? "" : " or binary"}; save it as UTF-8`);
  }
  try {
    return new TextDecoder("utf-8", { fatal: !isLossy }).decode(bytes);
  } catch {
    const line = new TextDecoder().decode(bytes).split("\n").findIndex((text) => text.includes("\uFFFD")) + 1;
    throw new TypeError(`line ${line} is not UTF-8 (Latin-1 or Windows-1252?); save it as UTF-8`);
  }
}
