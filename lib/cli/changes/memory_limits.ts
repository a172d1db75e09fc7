// SPDX-License-Identifier: GPL-2.0-or-later
/** A host's memory limits as users type them. Each parser returns null for the default. */
import { OVERCOMMIT_MAX } from "../../model/cluster/memory_budget.ts";
import { VirtxError } from "../../model/error.ts";
import { sizeOf } from "../output/units.ts";

/** @throws VirtxError invalid, as does the next one */
export function reserveOf(text: string | undefined, what: string): number | null | undefined {
  return text === "" ? null : sizeOf(text, what);
}

export function overcommitOf(text: string | undefined, what: string): number | null | undefined {
  if (text === undefined) return undefined;
  if (text === "") return null;
  const ratio = /^\d+(\.\d+)?$/.test(text.trim()) ? Number(text) : NaN;
  if (ratio >= 1 && ratio <= OVERCOMMIT_MAX) return ratio;
  throw new VirtxError("invalid", `${what} must be a ratio from 1 to ${OVERCOMMIT_MAX}, such as 1.5`);
}
