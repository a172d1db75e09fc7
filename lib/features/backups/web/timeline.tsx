// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import type { Backup } from "../../../model/api.gen.ts";
import { cluster } from "../../../page/live/store.ts";
import { dateText } from "../../../page/parts/dates.ts";
import { isTrusted, judgeBackup } from "../../../model/storage/backup_verdict.ts";

export const TIMELINE_DAYS = 30;

export function isFaulty(backup: Backup): boolean {
  return !isTrusted(judgeBackup(backup).state) || backup.test?.passed === false;
}

/** A mark for each of the last days in the user's time zone, which shows whether it has a sound backup. */
export function Timeline({ backups }: { readonly backups: readonly Backup[] }): JSX.Element {
  const byDay = Map.groupBy(backups, ({ taken }) => new Date(taken).toDateString());
  const days = Array.from({ length: TIMELINE_DAYS }, (_, at) => {
    const day = new Date(cluster.now);
    day.setDate(day.getDate() - (TIMELINE_DAYS - 1 - at));
    return byDay.get(day.toDateString()) ?? [];
  });
  const covered = days.filter((day) => !day.every(isFaulty)).length;
  return (
    <span
      class="timeline"
      role="img"
      aria-label={`Backed up on ${covered} of the last ${TIMELINE_DAYS} days`}
    >
      {days.map((day, at) => (
        <span
          key={at}
          class={day.length === 0 ? "" : day.every(isFaulty) ? "bad" : "good"}
          title={day.map(({ taken }) => dateText(taken)).join("\n") || undefined}
        />
      ))}
    </span>
  );
}
