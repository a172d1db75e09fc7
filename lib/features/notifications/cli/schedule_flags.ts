// SPDX-License-Identifier: GPL-2.0-or-later
import type { Input } from "../../../cli/core/input.ts";
import { durationOf } from "../../../cli/output/units.ts";
import type { NotifyUpdate } from "../../../model/api.gen.ts";

/** What a target gets at intervals. A flag that is missing stays undefined. */
export function scheduleIn(input: Input): Pick<NotifyUpdate, "remind" | "summary" | "heartbeat"> {
  const seconds = (flag: string): number | undefined => {
    const ms = durationOf(input.string(flag), `--${flag}`);
    return ms === undefined ? undefined : Math.ceil(ms / 1_000);
  };
  return {
    remind: input.string("remind") === "off" ? 0 : seconds("remind"),
    summary: input.flag("summary") ? input.string("summary") === "on" : undefined,
    heartbeat: seconds("heartbeat"),
  };
}
