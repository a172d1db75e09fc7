// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { counted, span } from "../../../cli/output/human.ts";
import { useAnswer } from "../../../page/live/answers.ts";
import { ask } from "../../../page/live/api.ts";
import { changesMade } from "../../../page/live/listed.ts";
import { useObserved } from "../../../page/live/observable.ts";
import { cluster } from "../../../page/live/store.ts";
import type { HomeTileProps } from "../../../page/parts/feature.ts";
import { maySee } from "../../../page/parts/sections.ts";
import { Tile } from "../../../page/parts/tile.tsx";

/** The answer lists every VM that has no job. */
const REFRESH_MS = 60_000;
/** Keeps a batch of new VMs from causing a request for each. */
const PAUSE_MS = 300;

/** How many VMs have scheduled backups, and whether those work. */
export function BackupTile({ problems }: HomeTileProps): JSX.Element | null {
  const isShown = maySee({ needs: "all VMs" });
  const changes = useObserved(changesMade);
  const total = cluster.vms.size;
  // A VM that is newer than the answer must not count as covered.
  const { value, error } = useAnswer(
    isShown ? [total, changes] : undefined,
    async (signal) => ({ ...await ask("GET /backup-jobs", { signal }), total }),
    { everyMs: REFRESH_MS, afterMs: PAUSE_MS },
  );
  if (!isShown) return null;
  const jobs = value?.items ?? [];
  const covered = value && Math.max(0, Math.min(total, value.total - value.uncovered.length));
  const faults =
    problems.filter(({ code, severity }) => code.startsWith("backup_") && severity !== "info").length;
  const disabled = jobs.filter(({ enabled }) => !enabled).length;
  const next = Math.min(...jobs.map((job) => job.next || Infinity));
  return (
    <Tile
      path="/ui/backups/jobs"
      title="VMs with scheduled backups"
      value={covered}
      of={total}
      note={next < Infinity
        ? `Next job in ${span(Math.max(0, next - cluster.now))}`
        : value && "No backup job"}
      warning={error
        ? "Unknown"
        : faults > 0
        ? counted(faults, "problem")
        : disabled > 0 && `${counted(disabled, "job")} disabled`}
    />
  );
}
