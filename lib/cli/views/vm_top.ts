// SPDX-License-Identifier: GPL-2.0-or-later
import type { VmUsage } from "../../model/api.gen.ts";
import { byGuestFigure, GUEST_FIGURES, type GuestFigure, isMeasured } from "../../model/guest_usage.ts";
import { type Samples, USAGE_FIGURES, type UsageFigure } from "../../model/usage.ts";
import { amount, rate } from "../output/human.ts";
import type { View } from "../output/printer.ts";
import { sparkline } from "../output/sparkline.ts";
import type { Column } from "../output/table.ts";
import { GUEST_FIGURE_VIEWS } from "./guest_usage.ts";

/** How many samples of its CPU each guest of the list shows: five minutes by default. */
export const TREND_SAMPLES = 20;
/** How many bars an hour has, so that the table fits 80 columns. */
const HOUR_BARS = 40;

type Figure = UsageFigure | GuestFigure;

const FIGURES: Readonly<
  Record<Figure, { readonly heading: string; readonly text: (value: number) => string }>
> = {
  cpu: { heading: "CPU", text: (percent) => `${percent} %` },
  memory: { heading: "MEMORY", text: amount },
  read: { heading: "READ", text: rate },
  written: { heading: "WRITTEN", text: rate },
  received: { heading: "NET IN", text: rate },
  sent: { heading: "NET OUT", text: rate },
  ...byGuestFigure((figure) => {
    const [title, text] = GUEST_FIGURE_VIEWS[figure];
    return { heading: title.toUpperCase(), text };
  }),
};

/** A guest with the names of its VM and its host. */
export interface NamedUsage extends VmUsage {
  readonly name: string;
  readonly host: string;
}

function figureColumn(figure: Figure, spare?: number): Column<NamedUsage> {
  return {
    heading: FIGURES[figure].heading,
    text: (guest) => textOf(figure, guest[figure]),
    right: true,
    ...(spare !== undefined && { spare }),
  };
}

/** Guests as `vm top` shows them. */
const GUESTS_VIEW: View<NamedUsage> = {
  name: ({ name }) => name,
  columns: [
    { heading: "VM", text: ({ name }) => name, minWidth: 8 },
    { heading: "HOST", text: ({ host }) => host, spare: 3 },
    figureColumn("cpu"),
    {
      heading: "TREND",
      text: ({ cpuhistory = [] }) =>
        sparkline(cpuhistory, { most: Math.max(100, ...cpuhistory), width: TREND_SAMPLES }),
    },
    figureColumn("memory"),
    figureColumn("read", 1),
    figureColumn("written", 1),
    figureColumn("received", 2),
    figureColumn("sent", 2),
    ...GUEST_FIGURES.map((figure) => ({ ...figureColumn(figure), wide: true })),
  ],
  record: (guest) => ({ ...guest }),
};

/** The same, with the columns by which it is sorted, also those that are otherwise only in the wide table. */
export function guestsViewBy(sort: string): View<NamedUsage> {
  const headings = GUEST_FIGURES.filter((figure) => figure === `read${sort}` || figure === `write${sort}`)
    .map((figure) => FIGURES[figure].heading);
  const columns = GUESTS_VIEW.columns.map((column) =>
    headings.includes(column.heading) ? { ...column, wide: false } : column
  );
  return { ...GUESTS_VIEW, columns };
}

/** One figure of a VM over the last hour. */
export interface Course {
  readonly figure: Figure;
  readonly ts: readonly number[];
  readonly values: readonly (number | null)[];
}

/** The rows of {@link HOUR_VIEW}. */
export function coursesOf(samples: Samples): readonly Course[] {
  return [
    ...USAGE_FIGURES,
    ...GUEST_FIGURES.filter((figure) => isMeasured(samples, figure)),
  ]
    .map((figure) => ({ figure, ts: samples.ts, values: samples[figure] ?? [] }));
}

/** The figures of a VM as `vm top <vm>` shows them. */
export const HOUR_VIEW: View<Course> = {
  name: ({ figure }) => figure,
  columns: [
    { heading: "FIGURE", text: ({ figure }) => FIGURES[figure].heading },
    { heading: "LATEST", text: ({ figure, values }) => textOf(figure, values.at(-1)), right: true },
    { heading: "PEAK", text: ({ figure, values }) => textOf(figure, peakOf(values)), right: true, spare: 1 },
    {
      heading: "TREND",
      text: ({ values }) => sparkline(values, { most: peakOf(values) ?? 0, width: HOUR_BARS }),
    },
  ],
  record: (course) => ({ ...course }),
};

function peakOf(values: Course["values"]): number | undefined {
  return values.length === 0 ? undefined : Math.max(...values.map((value) => value ?? 0));
}

function textOf(figure: Figure, value: number | null | undefined): string {
  return typeof value === "number" ? FIGURES[figure].text(value) : "-";
}
