// SPDX-License-Identifier: GPL-2.0-or-later
import type { Recertification } from "../model/api.gen.ts";
import { dayOf } from "../std/clock.ts";

/** What all hosts do in each phase. */
const PHASES: Readonly<Record<string, string>> = {
  trust: "all hosts are to trust a new one",
  renew: "all hosts get certificates of the new one",
  forget: "all hosts are to forget the old one",
};

/** What the hosts do, and what that waits for. @param now UTC milliseconds */
export function recertificationText({ phase, waiting, signsFrom }: Recertification, now: number): string {
  const step = PHASES[phase] ?? phase;
  if (waiting.length > 0) return `${step}; this waits, since ${waiting.join(", and ")}`;
  return phase === "trust" && signsFrom > now
    ? `${step}, and clients to learn it until ${dayOf(signsFrom)}`
    : step;
}
