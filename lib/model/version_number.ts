// SPDX-License-Identifier: GPL-2.0-or-later
/** A version of libvirt or QEMU as people write it: 11003000 is 11.3.0. */
export function dotted(version: number): string {
  return [version / 1_000_000, version / 1_000, version].map((part) => Math.trunc(part) % 1_000).join(".");
}
