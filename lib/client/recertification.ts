// SPDX-License-Identifier: GPL-2.0-or-later
import { dayOf } from "../std/clock.ts";
import { fieldsOf } from "./fields.ts";

/** How far the authority of a cluster is replaced by a new one. */
export interface Recertification {
  /** "none" if it is not. */
  readonly phase: string;
  /** Which hosts are not ready for the next phase, and why. */
  readonly waiting: readonly string[];
  /** When the new authority signs at the earliest: UTC milliseconds. */
  readonly signsFrom: number;
  /** The SHA-256 of the new authority's certificate. */
  readonly fingerprint: string;
}

/** What all hosts do in each phase. */
const PHASES: Readonly<Record<string, string>> = {
  trust: "all hosts are to trust a new one",
  renew: "all hosts get certificates of the new one",
  forget: "all hosts are to forget the old one",
};

export function readRecertification(value: unknown): Recertification {
  const fields = fieldsOf(value, "the new CA");
  return {
    phase: fields.text("phase"),
    waiting: fields.texts("waiting"),
    signsFrom: fields.number("signsFrom"),
    fingerprint: fields.text("fingerprint"),
  };
}

/** What the hosts do, and what that waits for. @param now UTC milliseconds */
export function recertificationText({ phase, waiting, signsFrom }: Recertification, now: number): string {
  const step = PHASES[phase] ?? phase;
  if (waiting.length > 0) return `${step}; this waits, since ${waiting.join(", and ")}`;
  return phase === "trust" && signsFrom > now
    ? `${step}, and clients to learn it until ${dayOf(signsFrom)}`
    : step;
}
