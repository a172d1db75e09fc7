// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import type { Libvirt } from "./ffi.ts";

const encoder = new TextEncoder();

/**
 * Converts a text to a C string, NUL-terminated UTF-8.
 *
 * @throws VirtxError `invalid` if the text itself contains NUL, where C would stop reading
 */
export function cString(text: string): Uint8Array<ArrayBuffer> {
  if (text.includes("\0")) throw new VirtxError("invalid", "A text for libvirt must not contain NUL");
  return encoder.encode(`${text}\0`);
}

/**
 * Converts texts to an array of C strings. The texts follow the pointers in one buffer, so that they live as
 * long as the call.
 */
export function cStrings(texts: readonly string[]): Uint8Array<ArrayBuffer> {
  const strings = texts.map(cString);
  let end = 8 * strings.length;
  const bytes = new Uint8Array(new ArrayBuffer(strings.reduce((size, { length }) => size + length, end)));
  const address = Deno.UnsafePointer.value(Deno.UnsafePointer.of(bytes));
  for (const [at, string] of strings.entries()) {
    new DataView(bytes.buffer).setBigUint64(8 * at, address + BigInt(end), true);
    bytes.set(string, end);
    end += string.length;
  }
  return bytes;
}

/** {@link cString} for parameters that may be NULL. */
export function optionalCString(text: string | undefined): Uint8Array<ArrayBuffer> | null {
  return text === undefined ? null : cString(text);
}

/** Copies a C string that another owner keeps. NULL becomes the empty string. */
export function borrowString(pointer: Deno.PointerValue): string {
  return pointer === null ? "" : Deno.UnsafePointerView.getCString(pointer);
}

/** Copies a C string that libvirt hands over to the caller, and frees it. */
export function takeString(libvirt: Libvirt, pointer: Deno.PointerObject): string {
  try {
    return Deno.UnsafePointerView.getCString(pointer);
  } finally {
    libvirt.free(pointer);
  }
}

/** A pointer that a C function fills in, for parameters such as `T **result`. */
export class OutPointer {
  readonly buffer = new BigUint64Array(1);

  get value(): Deno.PointerValue {
    return Deno.UnsafePointer.create(this.buffer[0] ?? 0n);
  }
}

/** The elements of a C array of pointers. */
export function readPointers(array: Deno.PointerObject, count: number): Deno.PointerObject[] {
  const addresses = new BigUint64Array(Deno.UnsafePointerView.getArrayBuffer(array, count * 8));
  return Array.from(addresses, (address) => Deno.UnsafePointer.create(address))
    .filter((pointer) => pointer !== null);
}
