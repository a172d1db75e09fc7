// SPDX-License-Identifier: GPL-2.0-or-later
import { respondJson } from "../../http/respond.ts";
import { isTimeZone } from "../../model/storage/retention.ts";
import type { Clock } from "../../std/clock.ts";
import { text, timestamp } from "../../wire/fields.ts";
import * as z from "../../wire/zod.ts";
import type { Endpoints } from "../pipeline/endpoints.ts";

const RUNS = 3;

/** Lets a client show what a schedule means, by the hosts' clock and time zone rules. */
export function addScheduleOperation(endpoints: Endpoints, clock: Clock): void {
  endpoints.add({
    id: "ScheduleRuns",
    access: "viewer",
    method: "get",
    path: "/schedule-runs",
    tag: "Service",
    summary: "List the next runs of a schedule",
    isFiltered: true,
    query: z.strictObject({
      schedule: text('"02:30", "mon-fri 21:00" or five cron fields').max(256).openapi({ example: "02:30" }),
      timezone: text("An IANA time zone; UTC by default")
        .refine(isTimeZone, "must be a time zone such as Europe/Berlin").optional(),
    }),
    answers: {
      200: {
        description: `The next ${RUNS} runs`,
        schema: z.object({ items: z.array(timestamp("A run")) }).openapi("ScheduleRuns"),
      },
    },
  }, async ({ query: { schedule, timezone = "UTC" } }) => {
    const { nextRun } = await import("../../model/storage/calendar.ts");
    const items: number[] = [];
    while (items.length < RUNS) items.push(nextRun({ schedule, timezone }, items.at(-1) ?? clock()));
    return respondJson(200, { items });
  });
}
