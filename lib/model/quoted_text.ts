// SPDX-License-Identifier: GPL-2.0-or-later
/** Finds what a message only repeats. Users and guests choose that text, so it is never advice. */

/** libvirt uses single quotes, and ends its message with whatever a guest agent has answered. */
const QUOTED = /(?<!\w)"(?:[^"\\]|\\.)*"|(?<![\w"])'.*?'(?!\w)|QEMU agent command .*/gs;
/** A name with these would be read as several words, or as a shorter name. */
const BREAKS_WORD = /[\s;()"]|[,.:]$/;

/**
 * Returns a test of whether a part of the message overlaps quoted text.
 * @param names those that the message may have without quotes
 */
export function quotedIn(
  message: string,
  names: readonly string[] = [],
): (index: number, length: number) => boolean {
  const spans = Array.from(message.matchAll(QUOTED), ({ 0: text, index }) => ({ text, start: index }));
  for (const text of names.filter((name) => BREAKS_WORD.test(name))) {
    for (let start = message.indexOf(text); start >= 0; start = message.indexOf(text, start + 1)) {
      spans.push({ text, start });
    }
  }
  return (index, length) =>
    spans.some(({ text, start }) => start < index + length && index < start + text.length);
}
