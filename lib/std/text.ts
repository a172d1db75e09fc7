// SPDX-License-Identifier: GPL-2.0-or-later
import { getBOMEncoding } from "@exodus/bytes/encoding-lite.js";

/**
 * Decodes a file by its byte order mark, which is dropped, or else by the encoding that it declares.
 * @param declared a label of the WHATWG Encoding Standard
 * @throws RangeError if that is unknown; TypeError with the line that is not valid in the encoding
 */
export function decodeText(bytes: Uint8Array, declared: string = "utf-8"): string {
  const decoder = new TextDecoder(getBOMEncoding(bytes) ?? declared, { fatal: true });
  try {
    return decoder.decode(bytes);
  } catch (cause) {
    const lines = new TextDecoder(decoder.encoding).decode(bytes).split("\n");
    const line = lines.findIndex((text) => text.includes("\uFFFD")) + 1;
    const name = decoder.encoding.toUpperCase();
    const suspects = name === "UTF-8" ? " (Latin-1 or Windows-1252?)" : "";
    throw new TypeError(`line ${line} is not ${name}${suspects}`, { cause });
  }
}
