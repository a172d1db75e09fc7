// SPDX-License-Identifier: GPL-2.0-or-later
/** Registers a test twice: as the executable runs the code, and as the npm package does. */
export function testWithAndWithoutFfi(name: string, test: () => Promise<void>): void {
  Deno.test(name, test);
  const permissions = { env: true, read: true, run: true, sys: true, write: true, ffi: false };
  Deno.test(`${name}, without FFI`, { permissions }, test);
}
