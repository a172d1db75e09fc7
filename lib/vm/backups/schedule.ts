// SPDX-License-Identifier: GPL-2.0-or-later
import { isDefect, logFailure } from "../../diagnostics/defect.ts";
import type { Health } from "../../diagnostics/health.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { BACKUP_DEADLINE_S, type BackupRule, expiredBackups } from "../../model/backup.ts";
import { errorMessage } from "../../model/error.ts";
import type { Clock } from "../../std/clock.ts";
import type { BackupStore } from "../../storage/backup_store.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import type { Backups } from "./backups.ts";

/** How long after a failure the next attempt comes, at most. */
const RETRY_MS = 900_000;

/** Dependencies of {@link BackupSchedule}. */
export interface BackupScheduleOptions {
  readonly backups: Pick<Backups, "take" | "delete" | "isUnchangedSince">;
  readonly store: Pick<BackupStore, "list" | "describe">;
  readonly clock: Clock;
  readonly log: Logger;
  readonly health?: Health | undefined;
}

/** Carries a backup out as an operation that people can see and cancel. */
export type Track = (vm: string, work: (control: OperationControl) => Promise<unknown>) => Promise<unknown>;

/**
 * Backs up the VMs of this host by their rules, one at a time. The backups themselves tell when the next one
 * is due, so the schedule follows a VM to any host.
 */
export class BackupSchedule {
  readonly #o: BackupScheduleOptions;
  /** For each VM: its rule, and before when nothing is due by that. */
  readonly #quiet = new Map<string, { readonly rule: string; readonly until: number }>();

  constructor(options: BackupScheduleOptions) {
    this.#o = options;
  }

  /** Makes the backups that are due. @param rules those of all VMs of this host that have one */
  async look(rules: ReadonlyMap<string, BackupRule>, track: Track): Promise<void> {
    const { clock, health, log } = this.#o;
    for (const vm of this.#quiet.keys()) {
      if (!rules.has(vm) && this.#quiet.delete(vm)) health?.clear(`backup ${vm}`);
    }
    for (const [vm, rule] of rules) {
      const quiet = this.#quiet.get(vm), text = JSON.stringify(rule);
      const leftMs = quiet?.rule === text ? quiet.until - clock() : 0;
      if (leftMs > 0 && leftMs <= rule.everyMs) continue; // the clock may have been set back
      try {
        this.#quiet.set(vm, { rule: text, until: await this.#backUp(vm, rule, track) });
        health?.clear(`backup ${vm}`);
      } catch (error) {
        if (isDefect(error)) throw error;
        this.#quiet.set(vm, { rule: text, until: clock() + Math.min(RETRY_MS, rule.everyMs) });
        health?.report(`backup ${vm}`, {
          reason: `a scheduled backup has failed: ${errorMessage(error)}`,
          blocking: false,
        });
        logFailure(log, "warn", "a scheduled backup has failed", error, { vm });
      }
    }
  }

  /** Returns when the next one is due. */
  async #backUp(vm: string, { everyMs, keep, pool }: BackupRule, track: Track): Promise<number> {
    const { backups, store, clock } = this.#o;
    const inPool = async () => (await store.list(vm)).filter((backup) => backup.pool === pool);
    const last = (await inPool()).findLast(({ manifest }) => manifest.scheduled);
    const [now, taken] = [clock(), last?.manifest.taken ?? -Infinity];
    if (Math.abs(now - taken) < everyMs) return Math.min(now, taken) + everyMs;
    if (last === undefined || !await backups.isUnchangedSince(last)) {
      const options = { pool, full: false, exclude: [], deadline: BACKUP_DEADLINE_S, scheduled: true };
      await track(
        vm,
        async (control) => void await backups.take(vm, { ...options, chainMax: keep }, control),
      );
    }
    for (const { name } of expiredBackups(await store.describe(await inPool()), keep)) {
      await backups.delete(vm, name);
    }
    return now + everyMs;
  }
}
