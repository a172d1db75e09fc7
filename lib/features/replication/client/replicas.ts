// SPDX-License-Identifier: GPL-2.0-or-later
/** Words and flags that the CLI and the web UI share. */
import { selectorText } from "../../../cli/changes/stored_selector.ts";
import { amount } from "../../../cli/output/human.ts";
import { parseDuration } from "../../../cli/output/units.ts";
import type { Remote, Replica } from "../../../model/api.gen.ts";
import type { StartRule } from "../../../model/definition/start_order.ts";
import { VirtxError } from "../../../model/error.ts";
import { WEAKENING_PREFIX } from "../../../model/network.ts";
import { VERIFY_DEFAULT_S } from "../model/settings.ts";
import type { Difference } from "../model/verification.ts";

/** The state in a word or two. */
export function stateOf(
  { role, late, error, activity, synced, obstacle, sourcestate, discarded }: Replica,
): string {
  if (role === "superseded") return "outdated";
  if (role === "yielded") return "handing over";
  if (role === "promoting") return "promoting";
  if (discarded) return "discarded";
  if (sourcestate === "deleted") return "deleted";
  if (late) return "late";
  if (error !== "") return "failing";
  if (synced === 0) return role === "source" && /^($|waiting)/.test(activity) ? "waiting" : "copying";
  return obstacle === "" ? "ok" : "unfit";
}

/** "to berlin", or "from berlin". */
export function directionOf({ role, remote }: Replica): string {
  return `${role === "source" || role === "yielded" ? "to" : "from"} ${remote || "a deleted remote"}`;
}

/** A selector of a remote as a flag takes it. @param hostName gets a UUID */
export function selectionText(
  { selector }: Remote["selections"][number],
  hostName: (uuid: string) => string,
): string {
  return selectorText({ ...selector, host: selector.host && hostName(selector.host) });
}

export function startRuleOfReplica({ order = Infinity, delay = 0 }: Replica): StartRule {
  return { autostart: false, order, delayMs: 1_000 * delay };
}

/** Most cycles send less than a MiB. */
export function bytesText(bytes: number): string {
  return bytes < 2 ** 20 ? `${Math.ceil(bytes / 1_024)} KiB` : amount(bytes / 2 ** 20);
}

/** What there is to know or do about a replica, beside its state. */
export function noteOf(replica: Replica): string {
  const { role, error, obstacle, difference, activity, sourcestate, losses, discarded, keptuntil } = replica;
  if (discarded) {
    const end = keptuntil ? `; kept until ${new Date(keptuntil).toISOString().slice(0, 19)}Z` : "";
    return `its source has deleted it${end}`;
  }
  if (sourcestate === "deleted") return "the VM was deleted at its source";
  // Unlike the other losses, this one stops a switchover.
  const weakening = losses?.some((loss) => loss.startsWith(WEAKENING_PREFIX))
    ? "a move weakens its firewall"
    : "";
  return error ||
    (role === "superseded"
      ? "the remote has promoted it; fail it back"
      : obstacle || difference || activity || weakening || (replica.startalone ? "starts alone" : ""));
}

/** What a verification has found. The replica is the subject. */
export function differenceText({ bytes, parts }: Difference, isRepaired: boolean = true): string {
  const where = `in ${parts.join(", ")}${bytes > 0 ? ` (${bytesText(bytes)})` : ""}`;
  return isRepaired ? `differed ${where}, and was repaired` : `differs ${where}, and is being repaired`;
}

/** The interval of verifications as a flag takes it. */
export function verifyText(seconds: number = VERIFY_DEFAULT_S): string {
  return seconds === 0 ? "none" : intervalText(seconds);
}

/** The reverse of {@link verifyText}. @throws VirtxError invalid */
export function parseVerify(text: string, flag: string): number {
  return ["none", "0"].includes(text) ? 0 : Math.ceil(parseDuration(text, flag) / 1_000);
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
