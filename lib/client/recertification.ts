// SPDX-License-Identifier: GPL-2.0-or-later
import type { Recertification } from "../model/api.gen.ts";
import { dayOf } from "../std/clock.ts";

/** What all hosts do in each phase. */
const PHASES: Readonly<Record<string, string>> = {
  trust: "distributing the new CA to all hosts",
  renew: "issuing new certificates to all hosts",
  forget: "removing the old CA from all hosts",
};

/** What the hosts do, and what that waits for. @param now UTC milliseconds */
export function recertificationText({ phase, waiting, signsFrom }: Recertification, now: number): string {
  const step = PHASES[phase] ?? phase;
  if (waiting.length > 0) return `${step}; waiting, because ${waiting.join(", and ")}`;
  return phase === "trust" && signsFrom > now
    ? `${step}, and clients have until ${dayOf(signsFrom)} to fetch it`
    : step;
}
