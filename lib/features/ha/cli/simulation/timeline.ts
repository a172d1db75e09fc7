// SPDX-License-Identifier: GPL-2.0-or-later
import type { Outcome } from "../../model/simulate/simulate.ts";
import type { Entry } from "../../model/simulate/world.ts";
import { span } from "../../../../cli/output/human.ts";

/** The marks of what the scenario does, and of what must not happen. */
const MARKS: Readonly<Partial<Record<Entry["kind"], string>>> = { event: ">", violation: "!" };

/** The outcome of a simulation for people: what happened when, and what became of each VM. */
export function timelineText({ timeline, vms, violations, wasLiedTo }: Outcome): string {
  const lines = timeline.map(({ atS, kind, subject, text }) => {
    const time = `${Math.floor(atS / 60)}:${String(atS % 60).padStart(2, "0")}`;
    return `${time.padStart(6)} ${MARKS[kind] ?? " "} ${subject} ${text}`;
  });
  lines.push("");
  for (const { name, host, downS } of vms) {
    const down = downS === 0 ? "was never down" : `was down for ${span(1000 * downS)}`;
    lines.push(host === undefined ? `${name} is down at the end.` : `${name} is on ${host}, and ${down}.`);
  }
  for (const { invariant, text } of violations) lines.push(`Broken (${invariant}): ${text}.`);
  if (wasLiedTo) {
    lines.push("An administrator has called a host dead that was not. Then nothing is promised.");
  } else if (violations.length === 0) lines.push("All promises were kept.");
  return lines.join("\n") + "\n";
}
