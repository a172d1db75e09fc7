// SPDX-License-Identifier: GPL-2.0-or-later
import { settlesWithin } from "../../lib/std/timeout.ts";
import type { Part } from "./parts.ts";
import { inStartOrder, type Load, nextPart } from "./schedule.ts";

const SAMPLE_MS = 200;

/**
 * Runs parts side by side, as many as the load allows.
 * @param run returns whether the part passed
 * @returns the parts that did not run, because a step that they need failed
 */
export async function runPool(
  parts: readonly Part[],
  measure: () => Load,
  run: (part: Part) => Promise<boolean>,
): Promise<readonly Part[]> {
  const failed = new Set<string>();
  const isBlocked = ({ needs }: Part) => needs.some((name) => failed.has(name));
  const running = new Map<Part, { readonly began: number; readonly ended: Promise<void> }>();
  let waiting = inStartOrder(parts);
  while (waiting.length > 0 || running.size > 0) {
    const now = performance.now();
    const ages = [...running].map(([part, { began }]) => ({ part, seconds: (now - began) / 1000 }));
    const next = nextPart(waiting, ages, measure());
    if (next === undefined) {
      const first = Promise.race([...running.values()].map(({ ended }) => ended));
      if (await settlesWithin(SAMPLE_MS, first)) await first;
    } else {
      const ended = run(next).then((hasPassed) => {
        if (!hasPassed) failed.add(next.name);
        running.delete(next);
      });
      running.set(next, { began: now, ended });
    }
    waiting = waiting.filter((part) => part !== next && !isBlocked(part));
  }
  return parts.filter(isBlocked);
}
