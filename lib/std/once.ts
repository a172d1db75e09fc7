// SPDX-License-Identifier: GPL-2.0-or-later
/** Returns a function that makes a value at its first call, and returns the same one ever after. */
export function once<T extends object>(make: () => T): () => T {
  let value: T | undefined;
  return () => value ??= make();
}
