// SPDX-License-Identifier: GPL-2.0-or-later

/** Whoever reads a printed page may be in any time zone. */
export function utcText(time: number): string {
  return `${new Date(time).toISOString().slice(0, 16).replace("T", " ")} UTC`;
}
