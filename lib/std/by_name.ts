// SPDX-License-Identifier: GPL-2.0-or-later
/** Compares names by their code units, so that all hosts sort alike, whatever their locale. */
export function byName(a: { readonly name: string }, b: { readonly name: string }): number {
  return a.name < b.name ? -1 : a.name > b.name ? 1 : 0;
}
