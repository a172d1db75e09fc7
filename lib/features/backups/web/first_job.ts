// SPDX-License-Identifier: GPL-2.0-or-later
import { SHARED_ROOT } from "../../../model/paths.ts";
import { ask } from "../../../page/live/api.ts";
import { call } from "../../../page/live/calls.ts";
import { unlessTaken } from "../../../page/objects/common.tsx";
import { freeName } from "../../../page/objects/values.ts";
import { flags } from "../../../page/parts/flags.ts";
import { showForm } from "../../../page/parts/form_dialog.tsx";
import { backupPoolChoices, defaultPoolOf } from "../../../page/parts/pool_choices.ts";
import { localTimeZone } from "../../../page/widgets/schedule.tsx";

const KEEP = { daily: 7, weekly: 4, monthly: 3 } as const;
const DRILL_DAYS = 30;
const HALF_HOURS = Array.from(
  { length: 48 },
  (_, at) => `${String(Math.floor(at / 2)).padStart(2, "0")}:${at % 2 ? "30" : "00"}`,
);

/** The short form of a job for all VMs. */
export async function addNightlyJob(): Promise<void> {
  const existing = async (): Promise<readonly { readonly name: string }[]> =>
    (await ask("GET /backup-jobs")).items;
  const [pools, jobs] = await Promise.all([backupPoolChoices(), existing()]);
  const name = freeName("nightly", jobs);
  const timezone = localTimeZone();
  showForm({
    title: "Back up every night",
    action: "Schedule",
    initial: { pool: defaultPoolOf(pools), schedule: "02:30", drills: true as boolean },
    fields: () => [
      { key: "pool", label: "Pool", options: pools },
      {
        key: "schedule",
        label: `Time (${timezone})`,
        options: HALF_HOURS.map((time) => [time, time] as const),
      },
      {
        key: "drills",
        label: `Boot each VM's backup every ${DRILL_DAYS} days`,
        hint: "This drill runs without a network. It only passes for guests with qemu-guest-agent.",
      },
    ],
    plan({ pool, schedule, drills }) {
      const testdays = drills ? DRILL_DAYS : undefined;
      const body = { selector: {}, schedule, timezone, pool, keep: KEEP, compress: true, testdays };
      const keep = Object.fromEntries(
        Object.entries(KEEP).map(([period, count]) => [`keep-${period}`, count]),
      );
      const settings = flags({
        all: true,
        schedule,
        timezone,
        pool,
        ...keep,
        compress: true,
        "test-days": testdays,
      });
      return {
        call: unlessTaken(call("PUT /backup-jobs/{name}", { name, body }), name, existing),
        words: ["backup", "job", "set", name, ...settings],
        effects: [
          `The job ${name} backs up all VMs, including future ones, to ${pool}.`,
          pool === SHARED_ROOT && "The backups would be lost with the disks that are there.",
          `It keeps ${KEEP.daily} daily, ${KEEP.weekly} weekly and ${KEEP.monthly} monthly backups of each.`,
        ],
        done: `Job ${name} was saved.`,
      };
    },
  });
}
