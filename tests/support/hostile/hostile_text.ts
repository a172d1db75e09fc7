// SPDX-License-Identifier: GPL-2.0-or-later
import * as fc from "fast-check";
import { seedFor } from "../drawn_seed.ts";

/** Pieces that mean something to a program behind virtxd, or that a program may not expect. */
const PIECES: readonly string[] = [
  // XML
  "'/><qemu:commandline><qemu:arg value='-s'/></qemu:commandline>",
  '"/></disk><disk type="block"><source dev="/dev/sda"/>',
  "</name><name>other",
  '<!DOCTYPE a [<!ENTITY b SYSTEM "file:///etc/shadow">]>',
  ..."&b; &#0; &#x1b; &amp;lt; ]]> <![CDATA[ <!-- --> <? ?> < > & ' \"".split(" "),
  // paths, and the names and options of QEMU
  ..."../ /../../ ./ // / /etc/shadow /dev/mem /proc/self/fd/0 .virtxd/trash ci/x".split(" "),
  ..."json:{} nbd:localhost:1 fd:0 ,file=/etc/shadow ,readonly=off".split(" "),
  // shells, formats, flags, and names that JavaScript objects have
  ..."$(reboot) `reboot` ;reboot |reboot %s%n {{.}} ${HOME} --force * ~ \\ __proto__ constructor".split(" "),
  // control characters, escape sequences of terminals, direction marks
  ..."\0 \n \r \t \x1b[2J \x1b]0;a\x07 \x9b2J \x7f \x85 \u202e \u2066 \u200f \ufeff".split(" "),
  // white space, combining marks, and code units that are no characters
  ..."\u00a0,\u2028, ,\u3000,\u0301,\ufffe,\uffff,\ud83d,\udc00,😀".split(","),
  "x".repeat(300),
  "ü".repeat(2_000),
];

/** Text as it comes from attackers and defects. Some of it is allowed, and is to stay as it is. */
export const hostileText: fc.Arbitrary<string> = fc.array(
  fc.oneof(
    { weight: 3, arbitrary: fc.constantFrom(...PIECES) },
    { weight: 1, arbitrary: fc.string({ unit: "binary", minLength: 1, maxLength: 6 }) },
  ),
  { minLength: 1, maxLength: 3 },
).map((pieces) => pieces.join(""));

/**
 * Damages a text in up to three places. The result is never the text itself, nor the same after a byte order
 * mark, which readers leave out.
 */
export function damaged(whole: string): fc.Arbitrary<string> {
  const change = fc.record({
    at: fc.nat(whole.length),
    cut: fc.oneof(fc.nat(3), fc.nat(whole.length)),
    text: fc.oneof(fc.constant(""), fc.string({ maxLength: 3 }), hostileText),
  });
  return fc.array(change, { minLength: 1, maxLength: 3 }).map((changes) =>
    changes.reduce((text, { at, cut, text: more }) => text.slice(0, at) + more + text.slice(at + cut), whole)
  ).filter((text) => text.replace(/^\ufeff/, "") !== whole);
}

/** Draws values, and prints the seed with which `deno task test … --seed` draws them again. */
export function draw<T>(arbitrary: fc.Arbitrary<T>, count: number): Promise<readonly T[]> {
  return fc.sample(arbitrary, { seed: seedFor(`${count} hostile inputs`), numRuns: count });
}
