// SPDX-License-Identifier: GPL-2.0-or-later
/** Keeps apart why a source's pulls fail, so that one pool that stays unreadable hides no lost connection. */
import type { FaultCause } from "../../../../diagnostics/health.ts";
import { Message, messageAt, withFields } from "../../../../model/message.ts";
import * as z from "../../../../wire/zod.ts";
import type { Pull } from "./pull.ts";

/** They are stored in the source's slot, which is a small record. */
const CAUSES_MAX = 20;
const TEXT_MAX = 300;
const CUT_SHORT = "source";

export const PullCausesSchema = z.array(
  z.object({ key: z.string(), reason: z.string(), reason_fields: z.any().optional() }),
);
type PullCauses = z.infer<typeof PullCausesSchema>;

/** The causes after a pull that has failed. One that was cut short says nothing of what it did not reach. */
export function causesAfter(
  before: PullCauses,
  pull: Pick<Pull, "failures" | "skipped" | "hasFinished"> | undefined,
  error: Message,
): PullCauses {
  const stored = ({ key, reason }: FaultCause): PullCauses[number] => ({
    key: key.slice(0, TEXT_MAX),
    ...withFields("reason", Message.from(reason).truncated(TEXT_MAX)),
  });
  const found = (pull?.failures ?? []).map(stored);
  const all = pull?.hasFinished
    ? [...before.filter(({ key }) => pull.skipped.has(key)), ...found]
    : [stored({ key: CUT_SHORT, reason: error }), ...before.filter(({ key }) => key !== CUT_SHORT), ...found];
  return [...new Map(all.map((cause) => [cause.key, cause])).values()].slice(0, CAUSES_MAX);
}

export function faultCauses(causes: PullCauses): FaultCause[] {
  return causes.map((cause) => ({ key: cause.key, reason: messageAt(cause, "reason") }));
}
