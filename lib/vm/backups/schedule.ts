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
  readonly backups: Pick<Backups, "take" | "delete" | "isUnchangedSince" | "scrub">;
  readonly store: Pick<BackupStore, "list" | "describe">;
  readonly clock: Clock;
  readonly log: Logger;
  readonly health?: Health | undefined;
}

/** Carries work out as an operation that people can see and cancel. */
export type Track = (
  op: "VmBackup" | "BackupVerify",
  vm: string,
  work: (control: OperationControl) => Promise<unknown>,
) => Promise<unknown>;

/** A VM's rule, and before when nothing is due by that. */
interface Quiet {
  readonly rule: string;
  readonly until: number;
}

/**
 * Backs up or verifies the VMs of this host by their rules, one at a time. The backups themselves tell what
 * is due, so the schedule follows a VM to any host.
 */
export class BackupSchedule {
  readonly #o: BackupScheduleOptions;
  readonly #quiet = { backup: new Map<string, Quiet>(), verification: new Map<string, Quiet>() };

  constructor(options: BackupScheduleOptions) {
    this.#o = options;
  }

  /** Makes the backups that are due. @param rules those of all VMs of this host that have one */
  async look(rules: ReadonlyMap<string, BackupRule>, track: Track): Promise<void> {
    await this.#runDue("backup", rules, (vm, rule) => this.#backUp(vm, rule, track));
  }

  /** Verifies the backups that are due. */
  async verify(rules: ReadonlyMap<string, Pick<BackupRule, "everyMs">>, track: Track): Promise<void> {
    const { backups, store, clock } = this.#o;
    await this.#runDue("verification", rules, async (vm, { everyMs }) => {
      const all = await store.describe(await store.list(vm, (await store.probe()).answering)), now = clock();
      const times = all.map(({ verified, taken }) => verified || taken);
      if (times.every((time) => Math.abs(now - time) < everyMs)) return Math.min(now, ...times) + everyMs;
      // All at once, so that shared bases are read once per interval.
      await track("BackupVerify", vm, async (control) => void await backups.scrub(vm, all, control));
      return clock() + everyMs;
    });
  }

  /** @param run returns when it is due again */
  async #runDue<Rule extends Pick<BackupRule, "everyMs">>(
    kind: "backup" | "verification",
    rules: ReadonlyMap<string, Rule>,
    run: (vm: string, rule: Rule) => Promise<number>,
  ): Promise<void> {
    const { clock, health, log } = this.#o;
    for (const vm of this.#quiet[kind].keys()) {
      if (!rules.has(vm) && this.#quiet[kind].delete(vm)) health?.clear(`${kind} ${vm}`);
    }
    for (const [vm, rule] of rules) {
      const quiet = this.#quiet[kind].get(vm), text = JSON.stringify(rule);
      const leftMs = quiet?.rule === text ? quiet.until - clock() : 0;
      if (leftMs > 0 && leftMs <= rule.everyMs) continue; // the clock may have been set back
      try {
        this.#quiet[kind].set(vm, { rule: text, until: await run(vm, rule) });
        health?.clear(`${kind} ${vm}`);
      } catch (error) {
        if (isDefect(error)) throw error;
        this.#quiet[kind].set(vm, { rule: text, until: clock() + Math.min(RETRY_MS, rule.everyMs) });
        health?.report(`${kind} ${vm}`, {
          code: "backup_failed",
          subject: `vm:${vm}`,
          reason: `a scheduled ${kind} has failed: ${errorMessage(error)}`,
        });
        logFailure(log, "warn", `a scheduled ${kind} has failed`, error, { vm });
      }
    }
  }

  /** Returns when the next one is due. */
  async #backUp(vm: string, { everyMs, keep, pool }: BackupRule, track: Track): Promise<number> {
    const { backups, store, clock } = this.#o;
    const stored = await store.list(vm, [pool]);
    const last = stored.findLast(({ manifest }) => manifest.scheduled);
    const [now, taken] = [clock(), last?.manifest.taken ?? -Infinity];
    if (Math.abs(now - taken) < everyMs) return Math.min(now, taken) + everyMs;
    const isSound = (await store.describe(stored)).some(({ name, flaw }) => name === last?.name && !flaw);
    if (last === undefined || !isSound || !await backups.isUnchangedSince(last)) {
      const options = { pool, full: false, exclude: [], deadline: BACKUP_DEADLINE_S, scheduled: true };
      await track(
        "VmBackup",
        vm,
        async (control) => void await backups.take(vm, { ...options, chainMax: keep }, control),
      );
    }
    let all = await store.describe(await store.list(vm, [pool]));
    const latest = all.findLast(({ scheduled }) => scheduled);
    if (latest === undefined || expiredBackups(all, keep).length === 0) return now + everyMs;
    // Nothing is pruned until the latest backup has been read back intact.
    await track("BackupVerify", vm, async (control) => {
      all = await backups.scrub(vm, [latest], control);
    });
    if (all.some(({ name, flaw }) => name === latest.name && flaw === "")) {
      for (const { name } of expiredBackups(all, keep)) await backups.delete(vm, name);
    }
    return now + everyMs;
  }
}
