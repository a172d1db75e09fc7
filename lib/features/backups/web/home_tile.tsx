// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { counted, span } from "../../../cli/output/human.ts";
import { useJson } from "../../../page/live/answers.ts";
import { cluster } from "../../../page/live/store.ts";
import type { HomeTileProps } from "../../../page/parts/feature.ts";
import { maySee } from "../../../page/parts/sections.ts";
import { Tile } from "../../../page/parts/tile.tsx";

/** The answer lists every VM that has no job. */
const REFRESH_MS = 60_000;

/** How many VMs have scheduled backups, and whether those work. */
export function BackupTile({ problems }: HomeTileProps): JSX.Element | null {
  const isShown = maySee({ needs: "all VMs" });
  const { value, error } = useJson("GET /backup-jobs", isShown ? {} : undefined, { everyMs: REFRESH_MS });
  if (!isShown) return null;
  const jobs = value?.items ?? [];
  const uncovered = value?.uncovered.filter(({ uuid }) => cluster.vms.has(uuid)).length;
  const faults =
    problems.filter(({ code, severity }) => code.startsWith("backup_") && severity !== "info").length;
  const disabled = jobs.filter(({ enabled }) => !enabled).length;
  const next = Math.min(...jobs.map((job) => job.next || Infinity));
  return (
    <Tile
      path="/ui/backups/jobs"
      title="VMs with scheduled backups"
      value={uncovered === undefined ? undefined : cluster.vms.size - uncovered}
      of={cluster.vms.size}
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
