// SPDX-License-Identifier: GPL-2.0-or-later
/** The character encodings of VMX files, VMDK descriptors and XML. */
import { errorMessage } from "../../model/error.ts";
import { decodeText } from "../../std/text.ts";
import { refuse } from "./slice.ts";

/** An XML declaration, or the key of a VMX file or VMDK descriptor, which may be on any line. */
const DECLARATION = /(?:^<\?xml[^>]{0,80}\s|^[ \t]*\.?)encoding[ \t]*=[ \t]*["']?([\w-]{1,32})/im;
/** Windows' code pages that the Encoding Standard knows by other names. */
const ALIASES: ReadonlyMap<string, string> = new Map([
  ["windows-932", "shift_jis"],
  ["windows-936", "gbk"],
  ["windows-936-2000", "gbk"],
  ["windows-949-2000", "euc-kr"],
  ["windows-950", "big5"],
]);

/**
 * A byte order mark decides, and then what the file declares: some text in GBK is also valid UTF-8.
 * @param name of the file, for the message
 * @throws VirtxError invalid if the encoding is unknown, or the bytes contradict it
 */
export function decodeDescriptor(bytes: Uint8Array, name: string): string {
  const label = DECLARATION.exec(new TextDecoder().decode(bytes))?.[1]?.toLowerCase() ?? "utf-8";
  // A declaration that could be read as single bytes is wrong about UTF-16, and ASCII is a part of UTF-8.
  const declared = /utf-?16|unicode|ucs|ascii/.test(label) ? "utf-8" : ALIASES.get(label) ?? label;
  try {
    return decodeText(bytes, declared);
  } catch (error) {
    const why = error instanceof RangeError ? `its encoding ${label} is not known` : errorMessage(error);
    refuse(`"${name}" cannot be read: ${why}; save it as UTF-8, or declare its encoding in it`);
  }
}
