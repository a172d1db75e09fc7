// SPDX-License-Identifier: GPL-2.0-or-later
import type { Exchange } from "./session.ts";

/** A call with the facts that it has changed. Null stands for a VM, disk or file that it has removed. */
export interface Call extends Exchange {
  readonly changes: Readonly<Record<string, string | null>>;
}

/** The layers of snapshots have random names, and a scheduled backup comes at its own time. */
const UNPREDICTABLE = /^file .*\.layer-|^backup \d+ of vf15,/;

/** A call's changes without what differs between two runs of one version. */
function stableChanges({ changes }: Call): ReadonlyMap<string, string | null> {
  const withoutRandomNames = (text: string): string => text.replace(/\.restored-\w+/, ".restored");
  const entries = Object.entries(changes).filter(([subject]) => !UNPREDICTABLE.test(subject));
  return new Map(entries.map(([subject, fact]) => {
    // An import plan may choose either host.
    const stable = /^VM dp\d$/.test(subject) ? fact?.replace(/ on \w+$/, "") : fact;
    return [withoutRandomNames(subject), stable ? withoutRandomNames(stable) : null];
  }));
}

/**
 * What a program would notice between two runs of the same calls. A difference in the effects is reported for
 * the call that causes it, and not again while it lasts.
 */
export function differences(recorded: readonly Call[], now: readonly Call[]): readonly string[] {
  const found: string[] = [];
  const expected = new Map<string, string | null>();
  const actual = new Map<string, string | null>();
  for (const [at, call] of recorded.entries()) {
    const again = now[at];
    if (again?.line !== call.line) throw new Error(`The runs differ in call ${at + 1}: ${call.line}`);
    if (again.code !== call.code) {
      found.push(`${call.line}: exits with ${again.code} instead of ${call.code}`);
    } else {
      const lost = call.shape.filter((fact) => !again.shape.includes(fact));
      found.push(...lost.map((fact) => `${call.line}: lacks ${fact}`));
    }
    const changed = stableChanges(call);
    const changedNow = stableChanges(again);
    for (const [subject, fact] of changed) expected.set(subject, fact);
    for (const [subject, fact] of changedNow) actual.set(subject, fact);
    for (const subject of new Set([...changed.keys(), ...changedNow.keys()])) {
      const was = expected.get(subject) ?? "missing";
      const is = actual.get(subject) ?? "missing";
      if (is !== was) found.push(`${call.line}: ${subject} is "${is}" instead of "${was}"`);
    }
  }
  return found;
}
