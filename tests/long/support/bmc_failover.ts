// SPDX-License-Identifier: GPL-2.0-or-later
import { AFTER_OUTAGE_MS } from "../../../lib/features/ha/model/silence.ts";
import { hostLeaseIn, SECTOR_BYTES } from "../../../lib/lease/leader_records.ts";
import { type LeaseTiming, LOCK_DIRECTORY, LOCKSPACE } from "../../../lib/model/lease.ts";
import { delay } from "../../../lib/std/delay.ts";
import { until } from "../../../scripts/lab/until.ts";
import { HA_PATIENCE_MS } from "../../lab/support/ha_status.ts";
import { restarts } from "./ha_cases.ts";
import type { HaLab } from "./ha_lab.ts";

export const DEFAULT_TIMING: LeaseTiming = { ioTimeoutS: 10, fireTimeoutS: 60 };

/** A virtxd that has just started fences nobody early. */
export async function untilWatching(): Promise<void> {
  await delay(AFTER_OUTAGE_MS);
}

/**
 * Lets the writer's host fail at the worst moment, right after it has renewed its lease.
 * @returns the seconds until a new guest writes
 */
export async function worstFailover(ha: HaLab, fault: "hung" | "dead"): Promise<number> {
  await ha.forgetTroubles();
  const n = await ha.hostOf();
  await untilRenewed(ha, n);
  await using frozen = new AsyncDisposableStack();
  return await restarts(ha, async () => {
    if (fault === "hung") frozen.use(await ha.freezeHost(n));
    else await ha.host(n).crash();
  });
}

async function untilRenewed(ha: HaLab, n: number): Promise<void> {
  const { lockid } = await ha.cluster.daemon(n).json("GET", `/hosts/${ha.cluster.uuid(n)}`) as {
    lockid: number;
  };
  const path = await ha.host(n).path(`/vms/${LOCK_DIRECTORY}/${LOCKSPACE}`);
  const stamp = async (): Promise<bigint | undefined> => {
    using file = await Deno.open(path);
    const sector = new Uint8Array(SECTOR_BYTES);
    await file.seek((lockid - 1) * SECTOR_BYTES, Deno.SeekMode.Start);
    await file.read(sector);
    return hostLeaseIn(sector)?.stamp;
  };
  const before = await stamp();
  await until("a renewal", async () => await stamp() !== before || undefined, HA_PATIENCE_MS, 200);
}
