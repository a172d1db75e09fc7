// SPDX-License-Identifier: GPL-2.0-or-later
/** A version of libvirt or QEMU as people write it: 11003000 is 11.3.0. */
export function dotted(version: number): string {
  return [version / 1_000_000, version / 1_000, version].map((part) => Math.trunc(part) % 1_000).join(".");
}

/** The reverse of {@link dotted}. Missing parts are 0, so "11.3" is 11003000. */
export function versionNumber(text: string): number {
  const [major = 0, minor = 0, patch = 0] = text.split(".").map((part) => Number.parseInt(part, 10) || 0);
  return 1_000_000 * major + 1_000 * minor + patch;
}
