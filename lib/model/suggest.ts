// SPDX-License-Identifier: GPL-2.0-or-later
const NEGATION = /^(-*)(?:un|non?|dis|de)-?/;
const ANTONYMS = [
  ["import", "export"],
  ["attach", "detach"],
  ["enable", "disable"],
  ["in", "out"],
  ["min", "max"],
] as const;

/**
 * Finds the candidate that a mistyped word probably meant, or undefined if none is close enough. Close means
 * that at most a third of the word's letters were inserted, omitted, changed, or swapped with their
 * neighbour. Otherwise it is the first candidate that begins with the word. It is never the word's opposite.
 */
export function suggest(word: string, candidates: Iterable<string>): string | undefined {
  let best: string | undefined;
  let bestDistance = Math.max(1, Math.floor(word.length / 3)) + 1;
  for (const candidate of candidates) {
    // The distance is at least the difference in length. This keeps long hostile words cheap.
    if (Math.abs(word.length - candidate.length) >= bestDistance) continue;
    const distance = editDistance(word, candidate);
    if (distance < bestDistance && !isOpposite(word, candidate)) [best, bestDistance] = [candidate, distance];
  }
  return best ??
    (word.length < 3 ? undefined : [...candidates].find((candidate) => candidate.startsWith(word)));
}

/** Whether two similar words differ by a negation, as undelete and delete do. */
function isOpposite(a: string, b: string): boolean {
  const distance = editDistance(a, b);
  const opposites = (word: string): readonly string[] => [
    word.replace(NEGATION, "$1"),
    ...ANTONYMS.flatMap(([one, other]) => [word.replace(one, other), word.replace(other, one)]),
  ];
  // Two words that are both negated, or a typo that is as close to either, are no opposites.
  const negates = (one: string, other: string): boolean =>
    opposites(one).some((opposite) => opposite !== one && editDistance(opposite, other) < distance - 1);
  return negates(a, b) || negates(b, a);
}

/** The text ` (did you mean "x"?)` to append to a message, or an empty string. */
export function didYouMean(word: string, candidates: Iterable<string>): string {
  const meant = suggest(word, candidates);
  return meant === undefined ? "" : ` (did you mean "${meant}"?)`;
}

/** Optimal string alignment distance. The rows of the table are indexed by the prefixes of `a`. */
function editDistance(a: string, b: string): number {
  let beforeLast: number[] = [];
  let last = Array.from({ length: b.length + 1 }, (_, j) => j);
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    for (let j = 1; j <= b.length; j++) {
      const changed = at(last, j - 1) + (a[i - 1] === b[j - 1] ? 0 : 1);
      const swapped = i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1];
      row.push(Math.min(
        changed,
        at(last, j) + 1,
        at(row, j - 1) + 1,
        swapped ? at(beforeLast, j - 2) + 1 : Infinity,
      ));
    }
    [beforeLast, last] = [last, row];
  }
  return at(last, b.length);
}

function at(row: readonly number[], index: number): number {
  return row[index] ?? Infinity;
}
