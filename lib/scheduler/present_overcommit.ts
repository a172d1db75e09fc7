// SPDX-License-Identifier: GPL-2.0-or-later
import type { Logger } from "../diagnostics/log.ts";
import type { MemoryLedger } from "../host/memory_ledger.ts";
import { OVERCOMMIT_MAX } from "../model/cluster/memory_budget.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import type { HostSettingsRecords } from "../registry/host_settings.ts";

/** What the host itself uses varies, and must not tip a full host into refusing a restart. */
const MARGIN = 1.05;

/** Dependencies of {@link recordPresentOvercommit}. */
export interface PresentOvercommitOptions {
  readonly hostUuid: string;
  readonly ledger: Pick<MemoryLedger, "presentRatio">;
  readonly hostSettings: Pick<HostSettingsRecords, "change">;
  /** A local file, whose existence says that this was done. */
  readonly markPath: string;
  readonly log: Logger;
}

/**
 * Once for each host, turns the overcommitment that it has already into its setting. Its guests were started
 * by plain libvirt or by a virtxd that did not refuse, and have to start again.
 * @throws VirtxError of the storage; the next call then tries again
 */
export async function recordPresentOvercommit(
  { hostUuid, ledger, hostSettings, markPath, log }: PresentOvercommitOptions,
): Promise<void> {
  if (await readIfAny(markPath) !== undefined) return;
  const present = ledger.presentRatio();
  if (present > 1) {
    const ratio = Math.min(OVERCOMMIT_MAX, Math.ceil(present * MARGIN * 10) / 10);
    await hostSettings.change(hostUuid, (settings) => {
      if ((settings.memoryReserve ?? settings.memoryOvercommit) !== undefined) return settings;
      log.warn("this host's guests have more memory than it has, so that is recorded as its limit", {
        ratio,
      });
      return { ...settings, memoryOvercommit: ratio };
    });
  }
  await Deno.writeTextFile(markPath, "");
}
