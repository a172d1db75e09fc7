// SPDX-License-Identifier: GPL-2.0-or-later
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { amount, rate } from "../../cli/output/human.ts";
import { HISTORY_MS, type Samples, type UsageFigure } from "../../model/usage.ts";
import { useJson } from "../live/answers.ts";
import { FIGURES_MS } from "../live/figures.ts";
import { Card } from "../parts/basics.tsx";

/** The time axis grows from this to an hour, so that a new VM has more than a dot. */
const SPAN_MIN_MS = 300_000;

interface Picture {
  readonly title: string;
  /** Each line with its name. */
  readonly lines: readonly (readonly [figure: UsageFigure, name: string])[];
  readonly format: (value: number) => string;
  /** The end of the axis. By default it follows the values. */
  readonly top?: number;
}

/** Four pictures of the last hour of a VM or a host. @param cpus how many it has */
export function Charts({ uuid, cpus, isHost = false }: { uuid: string; cpus: number; isHost?: boolean }) {
  const { value: samples, error } = useJson(`GET /${isHost ? "hosts" : "vms"}/{uuid}/samples`, { uuid }, {
    everyMs: FIGURES_MS,
  });
  if (error) return <p class="muted">There are no metrics: {error}</p>;
  if (samples === undefined) return null;
  const of = isHost ? " of its guests" : "";
  const pictures: readonly Picture[] = [
    {
      title: "CPU",
      lines: [["cpu", ""]],
      format: (value) => `${Math.round(value / cpus)} %`,
      top: 100 * cpus,
    },
    {
      title: isHost ? "Memory, with caches" : "Memory on the host, with overhead",
      lines: [["memory", ""]],
      format: amount,
    },
    { title: `Disks${of}`, lines: [["read", "read"], ["written", "written"]], format: rate },
    { title: `Network${of}`, lines: [["received", "received"], ["sent", "sent"]], format: rate },
  ];
  return (
    <div class="charts">
      {pictures.map((one) => <Chart key={one.title + cpus} picture={one} samples={samples} />)}
    </div>
  );
}

/** Its heading has the latest values, or those under the pointer. */
function Chart({ picture, samples }: { readonly picture: Picture; readonly samples: Samples }) {
  const element = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);
  const [pointed, point] = useState<number>();
  useLayoutEffect(() => {
    const box = element.current;
    if (box === null) return;
    const made = plot.current = new uPlot(optionsOf(picture, box, point), undefined, box);
    const sizes = new ResizeObserver(() =>
      made.setSize({ width: box.clientWidth, height: box.clientHeight })
    );
    sizes.observe(box);
    const scheme = matchMedia("(prefers-color-scheme: dark)");
    scheme.onchange = () => made.redraw();
    return () => {
      scheme.onchange = null;
      sizes.disconnect();
      made.destroy();
    };
  }, []);
  useLayoutEffect(() => {
    plot.current?.setData([[...samples.ts], ...picture.lines.map(([figure]) => [...samples[figure]])]);
  }, [samples]);
  const { title, lines, format } = picture;
  const text = (value: number | null | undefined) => typeof value === "number" ? format(value) : "–";
  const time = pointed === undefined ? undefined : samples.ts[pointed];
  const values = (
    <p>
      {time && <span class="muted">{new Date(time).toLocaleTimeString()}</span>}
      {lines.map(([figure, name]) => (
        <span key={figure} class={name && "series"}>
          <span class="muted">{name}</span> {text(samples[figure].at(pointed ?? -1))}
        </span>
      ))}
    </p>
  );
  const most = lines.map(([figure, name]) =>
    `${name} at most ${text(Math.max(0, ...samples[figure].map(Number)))}`
  );
  return (
    <Card title={title} more={values}>
      <div
        ref={element}
        class="plot"
        role="img"
        aria-label={`${title} in the last hour: ${most.join(", ")}`}
      />
    </Card>
  );
}

function optionsOf(
  { lines, format, top }: Picture,
  box: HTMLElement,
  point: (at: number | undefined) => void,
): uPlot.Options {
  // A canvas knows no variables of the style sheet. So the box has the colours in its unused borders.
  const colour = (property: "color" | "borderTopColor" | "borderLeftColor" | "borderRightColor") => () =>
    getComputedStyle(box)[property];
  const axis = { stroke: colour("color"), font: "11px Inter, system-ui, sans-serif", ticks: { show: false } };
  const clock = (ms: number) => new Date(ms).toLocaleTimeString([], { hour: "2-digit", minute: "2-digit" });
  return {
    width: box.clientWidth,
    height: box.clientHeight,
    ms: 1,
    padding: [8, 16, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false }, points: { show: false } },
    hooks: { setCursor: [({ cursor }) => point(cursor.idx ?? undefined)] },
    scales: {
      x: {
        range: ({ data: [times] }) => {
          const last = times[times.length - 1] ?? Date.now();
          return [Math.max(last - HISTORY_MS, Math.min(times[0] ?? last, last - SPAN_MIN_MS)), last];
        },
      },
      y: { range: (_plot, _min, max) => [0, top ?? 2 ** Math.ceil(Math.log2(Math.max(max, 16)))] },
    },
    axes: [
      {
        ...axis,
        size: 24,
        space: 80,
        incrs: [1, 2, 5, 10, 15, 30].map((minutes) => minutes * 60_000),
        grid: { show: false },
        values: (_, times) => times.map(clock),
      },
      {
        ...axis,
        size: 72,
        grid: { stroke: colour("borderTopColor"), width: 1 },
        splits: (_plot, _axis, _min, max) => [0, max / 2, max],
        values: (_, values) => values.map(format),
      },
    ],
    series: [
      {},
      ...lines.map((_, at) => ({
        width: 1.5,
        points: { show: (plot: uPlot) => plot.data[0].length < 3 },
        ...at === 0
          ? { stroke: colour("borderLeftColor"), fill: "#5b7cfa1c" }
          : { stroke: colour("borderRightColor"), dash: [5, 3] },
      })),
    ],
  };
}
