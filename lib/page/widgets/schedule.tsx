// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { useJson } from "../live/answers.ts";
import { Check, Field, type FieldProps } from "../parts/forms.tsx";
import { capitalised } from "../parts/states.tsx";
import { Group, useControls } from "./group.tsx";
import { INTERVALS, recurrenceOf, recurrenceText, WEEKDAYS } from "./recurrence.ts";

const REPEATS = [
  ...INTERVALS.map(([cron, title]) => [cron, `Every ${title}`] as const),
  ["daily", "Daily"],
  ["weekly", "Weekly"],
  ["monthly", "Monthly"],
  ["custom", "Custom"],
] as const;

const DAYS_OF_MONTH = Array.from({ length: 31 }, (_, index) => [`${index + 1}`, `${index + 1}`] as const);

export function localTimeZone(): string {
  return new Intl.DateTimeFormat().resolvedOptions().timeZone;
}

/** Its value is an IANA time zone. */
export function TimeZoneField(props: FieldProps): JSX.Element {
  const zones = new Set([localTimeZone(), "UTC", ...Intl.supportedValuesOf("timeZone"), props.value]);
  return <Field {...props} options={[...zones].map((zone) => [zone, zone.replaceAll("_", " ")])} />;
}

/** Its value is the schedule of a Calendar. The host computes the next runs. */
export function ScheduleField(props: FieldProps & { readonly timezone: string }): JSX.Element {
  const { value: schedule, timezone } = props;
  const [recurrence, enter] = useControls(props, recurrenceOf, recurrenceText);
  const { repeat, weekdays } = recurrence;
  const runs = useJson("GET /schedule-runs", schedule ? { query: { schedule, timezone } } : undefined, {
    afterMs: 250,
  });
  const control = (key: "time" | "dayOfMonth" | "expression"): Pick<FieldProps, "value" | "set"> => ({
    value: recurrence[key],
    set: (value) => enter({ ...recurrence, [key]: value }),
  });
  return (
    <Group {...props} problem={props.problem ?? runs.error}>
      <div class="controls">
        <Field
          label="Repeat"
          options={REPEATS}
          value={repeat}
          set={(repeat) => enter({ ...recurrence, repeat, expression: schedule })}
        />
        {repeat === "monthly" && <Field label="Day" options={DAYS_OF_MONTH} {...control("dayOfMonth")} />}
        {["daily", "weekly", "monthly"].includes(repeat) && (
          <Field label="At" type="time" {...control("time")} />
        )}
        {repeat === "custom" && <Field label="Cron expression" {...control("expression")} />}
      </div>
      {repeat === "weekly" && (
        <div class="row">
          {WEEKDAYS.map((day) => (
            <Check
              key={day}
              value={weekdays.includes(day)}
              set={(isOn) =>
                enter({
                  ...recurrence,
                  weekdays: isOn ? [...weekdays, day] : weekdays.filter((one) => one !== day),
                })}
            >
              {capitalised(day)}
            </Check>
          ))}
        </div>
      )}
      <p class="hint" aria-live="polite" aria-busy={runs.isOutdated}>
        {runs.value && `Next runs: ${runs.value.items.map((run) => runText(run, timezone)).join(" · ")}`}
      </p>
    </Group>
  );
}

function runText(time: number, timeZone: string): string {
  const parts = {
    weekday: "short",
    day: "numeric",
    month: "short",
    hour: "2-digit",
    minute: "2-digit",
  } as const;
  return new Date(time).toLocaleString(undefined, { ...parts, timeZone });
}
