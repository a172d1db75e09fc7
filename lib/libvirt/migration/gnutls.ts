// SPDX-License-Identifier: GPL-2.0-or-later
import { hasDefect } from "../../model/engine_defects.ts";
import { versionNumber } from "../../model/version_number.ts";
import { Libc } from "../../posix/libc.ts";

const LIBRARY = "libgnutls.so.30";

/** The GnuTLS library that a QEMU on this host loads when it starts. */
export interface Gnutls {
  /** Such as 3.7.9. */
  readonly version: string;
  /** When its file was installed, in UTC milliseconds. A QEMU that started earlier has another one. */
  readonly installedAt: number;
}

/**
 * The installed GnuTLS (gnutls_check_version). Undefined if that is unknown: libvirt's client has loaded it
 * into this process, so a file that has replaced it since then cannot be asked.
 */
export function installedGnutls(): Gnutls | undefined {
  using libc = Libc.open();
  let library;
  try {
    library = Deno.dlopen(LIBRARY, { gnutls_check_version: { parameters: ["pointer"], result: "pointer" } });
  } catch {
    return undefined; // Deno throws a plain Error for a missing library
  }
  try {
    const version = library.symbols.gnutls_check_version(null);
    // The line of a replaced file ends with " (deleted)".
    const path = /\/\S*\/libgnutls\.so\.30[.\d]*$/m.exec(libc.readKernelFile("/proc/self/maps"))?.[0];
    const installedAt = path === undefined ? undefined : Deno.statSync(path).ctime?.getTime();
    if (version === null || installedAt === undefined) return undefined;
    return { version: Deno.UnsafePointerView.getCString(version), installedAt };
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return undefined; // it is being upgraded
    throw error;
  } finally {
    library.close();
  }
}

/**
 * Whether a QEMU is known to survive new TLS keys on a connection that two of its threads use. Its own
 * version does not count: the workaround in QEMU 10.1 was incorrect, and has been reverted.
 * @param startedAt when the QEMU started, in UTC milliseconds
 */
export function rekeysSafely(gnutls: Gnutls | undefined, startedAt: number | undefined): boolean {
  if (gnutls === undefined || startedAt === undefined || startedAt <= gnutls.installedAt) return false;
  return !hasDefect("gnutls_rekeying", versionNumber(gnutls.version));
}
