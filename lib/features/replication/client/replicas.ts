// SPDX-License-Identifier: GPL-2.0-or-later
/** Words and flags that the CLI and the web UI share. */
import type { Replica } from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";

/** The state in a word or two. */
export function stateOf({ role, late, error, activity, synced, obstacle }: Replica): string {
  if (role === "superseded") return "outdated";
  if (role === "yielded") return "handing over";
  if (role === "promoting") return "promoting";
  if (late) return "late";
  if (error !== "") return "failing";
  if (synced === 0) return activity === "" && role === "source" ? "waiting" : "copying";
  return obstacle === "" ? "ok" : "unfit";
}

/** "to berlin", or "from berlin". */
export function directionOf({ role, remote }: Replica): string {
  return `${role === "source" || role === "yielded" ? "to" : "from"} ${remote || "a deleted remote"}`;
}

/** Reads FROM=TO pairs. `none` stands for no pair. @throws VirtxError invalid */
export function parseMap(
  pairs: readonly string[],
  flag: string,
  normalised: (side: string) => string = String,
): Record<string, string> {
  return Object.fromEntries(
    pairs.filter((pair) => pair !== "none").map((pair) => {
      const [from, to, ...rest] = pair.split("=");
      if (from && to && rest.length === 0) return [normalised(from), normalised(to)];
      throw new VirtxError("invalid", `${flag} must be FROM=TO, not ${JSON.stringify(pair)}`);
    }),
  );
}

export function mapPairs(map: Readonly<Record<string, unknown>>): readonly string[] {
  return Object.entries(map).map(([from, to]) => `${from}=${to}`);
}

/** An interval exactly, as a flag takes it: 90s, 5m, 1d. */
export function intervalText(seconds: number): string {
  const units = [[86_400, "d"], [3_600, "h"], [60, "m"]] as const;
  const [size, unit] = units.find(([size]) => seconds % size === 0) ?? [1, "s"];
  return `${seconds / size}${unit}`;
}
