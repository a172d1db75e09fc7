// SPDX-License-Identifier: GPL-2.0-or-later
import type { Health } from "../../diagnostics/health.ts";
import type { HoldState } from "../../lease/hold/hold_files.ts";
import { msg, safe } from "../../model/message.ts";

/** For how long the list of problems recalls a hold. */
const RECALLED_S = 86_400;

/**
 * Reports that guests are held, and later for how long they were. All hosts report the same problem of the
 * cluster, so that it is notified once.
 * @param nowS on the monotonic clock
 */
export function reportHold(health: Health, hold: HoldState["hold"], nowS: number): void {
  if (hold === undefined || hold.endedAtS !== undefined) health.clear("held guests");
  else {
    const reason =
      msg`no host can reach /vms, so the hosts hold their guests: these keep running without their
      leases while all hosts answer each other`;
    health.report("held guests", { code: "guests_held", subject: "cluster", reason });
  }
  if (hold?.endedAtS === undefined || nowS - hold.endedAtS > RECALLED_S) {
    return void health.clear("last hold");
  }
  const seconds = Math.round(hold.endedAtS - hold.beganAtS);
  const length = seconds < 120 ? msg`${seconds} s` : msg`${Math.round(seconds / 60)} min`;
  const { length: count } = hold.held;
  const guests = msg`${count} ${safe(count === 1 ? "guest was" : "guests were")}`;
  const killed = hold.killed.length === 0 ? "" : msg`, and ${hold.killed.length} had to be killed`;
  const reason = msg`${guests} held for ${length} during an outage of /vms${killed}`;
  health.report("last hold", { code: "guests_were_held", reason });
}
