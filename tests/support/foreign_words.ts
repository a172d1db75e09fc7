// SPDX-License-Identifier: GPL-2.0-or-later
/** The words of the CLI and the API, which the web UI must not show. */
const FOREIGN: readonly RegExp[] = [
  /(?<![\w/.-])virtx [a-z]+/g,
  /(?<![^\s(])--[a-z][a-z-]+/g,
  /\b(vmdef|osdisk|cpudef)\.\w+|\b(nets|disks)\[\d+\]/g,
  /\b(GET|POST|PUT|PATCH|DELETE) \/\w+/g,
  /\d{4}-\d\d-\d\d[T ]\d\d:\d\d|(?<![\w/-])\d{8}-\d{6}\b/g,
];

export function foreignWordsIn(text: string): readonly string[] {
  return FOREIGN.flatMap((pattern) => text.match(pattern) ?? []);
}
