// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { amount, instant, instantOrNull, rate } from "../../../cli/output/human.ts";
import { sparkline } from "../../../cli/output/sparkline.ts";
import { forecastText } from "../../../cli/views/forecast.ts";
import { GUEST_FIGURE_VIEWS } from "../../../cli/views/guest_usage.ts";
import { finderFor } from "../../../client/directory.ts";
import { hostsToAsk } from "../../../client/pool_files.ts";
import { findPool } from "../../../client/pools.ts";
import type { UsageHistory } from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";
import { byGuestFigure, GUEST_FIGURES, isMeasured } from "../../../model/guest_usage.ts";

const BARS = 40;

type Metric<Figure> = readonly [figure: Figure, title: string, format: (value: number) => string];
type History<Figure extends string> =
  & Pick<UsageHistory, "range" | "step" | "ts">
  & Readonly<Record<Figure, readonly (number | null)[]>>;
type Runner = (context: Context, input: Input) => Promise<ExitCode>;

const percent = (value: number): string => `${Math.round(value)} %`;
const count = (value: number): string => `${Math.round(value * 10) / 10}`;

const USAGE = [
  ["cpu", "CPU (100 % is one)", percent],
  ["memory", "Memory", amount],
  ["read", "Disk read", rate],
  ["written", "Disk written", rate],
  ["received", "Network received", rate],
  ["sent", "Network sent", rate],
] as const;

const HOST_USAGE = [...USAGE, ["memoryinuse", "Memory without caches", amount]] as const;

const POOL = [["used", "Used", amount], ["capacity", "Capacity", amount]] as const;

const CLUSTER = [
  ["cpu", "CPU", percent],
  ["memory", "Memory of guests", amount],
  ["memorytotal", "Memory of hosts", amount],
  ["running", "Running VMs", count],
  ["vms", "All VMs", count],
  ["hosts", "Active hosts", count],
] as const;

/** The `history` command of each group. */
export const RUNNERS: Readonly<Record<"vm" | "host" | "storage" | "cluster", Runner>> = {
  async vm(context, input) {
    const cluster = await context.cluster();
    const ref = input.required("vm");
    const { uuid, name } = await (await finderFor(cluster, [ref])).vm(ref);
    const history = await cluster.call("GET /vms/{uuid}/history", { uuid, query: queryOf(input) });
    const ofGuest = GUEST_FIGURES.filter((figure) => isMeasured(history, figure))
      .map((figure) => [figure, ...GUEST_FIGURE_VIEWS[figure]] as const);
    const columns = { ...history, ...byGuestFigure((figure) => history[figure] ?? []) };
    return await print(context, { name, uuid }, columns, [...USAGE, ...ofGuest]);
  },

  async host(context, input) {
    const cluster = await context.cluster();
    const { uuid, name } = await cluster.findHost(input.required("host"));
    const history = await cluster.call("GET /hosts/{uuid}/history", { uuid, query: queryOf(input) });
    const { memoryinuse = [] } = history;
    return memoryinuse.some((value) => value !== null)
      ? await print(context, { name, uuid }, { ...history, memoryinuse }, HOST_USAGE)
      : await print(context, { name, uuid }, history, USAGE);
  },

  async storage(context, input) {
    const cluster = await context.cluster();
    const pool = await findPool(cluster, input.required("pool"), (await cluster.storage()).items);
    const { uuid, name } = pool;
    const named = input.string("host");
    const hosts = named === undefined ? hostsToAsk(pool) : [(await cluster.findHost(named)).uuid];
    if (hosts.length > 1) {
      throw new VirtxError("invalid", `Each host has its own ${name}; choose one with --host`);
    }
    const query = { ...queryOf(input), host: hosts[0] };
    const history = await cluster.call("GET /storage/{uuid}/history", { uuid, query });
    const { forecast } = history;
    const subject = {
      name,
      uuid,
      growth: forecast?.growth ?? null,
      full: instantOrNull(forecast?.full ?? 0),
    };
    return await print(
      context,
      subject,
      history,
      POOL,
      `\nForecast: ${forecastText(forecast, context.now())}\n`,
    );
  },

  async cluster(context, input) {
    const history = await (await context.cluster()).call("GET /cluster/history", { query: queryOf(input) });
    return await print(context, { name: "cluster" }, history, CLUSTER);
  },
};

function queryOf(input: Input): { readonly range: string } {
  return { range: input.string("range") ?? "day" };
}

/** @param subject the first fields for programs */
async function print<Figure extends string>(
  { printer }: Context,
  subject: { readonly name: string } & Readonly<Record<string, unknown>>,
  history: History<NoInfer<Figure>>,
  metrics: readonly Metric<Figure>[],
  footer = "",
): Promise<ExitCode> {
  const { range, step, ts } = history;
  const valuesOf = (figure: Figure): readonly number[] => history[figure].filter((value) => value !== null);
  const measured = [...ts.keys()].filter((at) =>
    // By the first metric, which programs expect in each point. Later ones may come from another file.
    metrics.slice(0, 1).some(([figure]) => history[figure][at] !== null)
  );
  const timeOf = (at: number): string => instant(ts[at] ?? 0);
  const record = () => ({
    ...subject,
    range,
    stepseconds: step / 1_000,
    points: measured.map((at) => ({
      time: timeOf(at),
      ...Object.fromEntries(metrics.map(([figure]) => [figure, history[figure][at]])),
    })),
  });
  const allPoints = (): Promise<string> => {
    const columns = metrics.map(([figure, , format]) => ({
      heading: figure.toUpperCase(),
      text: (at: number) => history[figure][at] === null ? "-" : format(history[figure][at] ?? 0),
      right: true,
    }));
    return printer.table({ columns: [{ heading: "TIME", text: timeOf }, ...columns] }, measured);
  };
  const summary = (): Promise<string> => {
    const column = (heading: string, pick: (values: readonly number[]) => number) => ({
      heading,
      text: ([figure, , format]: Metric<Figure>) => format(pick(valuesOf(figure))),
      right: true,
    });
    const bars = ([figure]: Metric<Figure>): string =>
      sparkline(history[figure], { most: Math.max(...valuesOf(figure)), width: BARS });
    return printer.table<Metric<Figure>>({
      columns: [
        { heading: "METRIC", text: ([, title]) => title },
        column("AVERAGE", (values) => values.reduce((sum, value) => sum + value) / values.length),
        column("PEAK", (values) => Math.max(...values)),
        column("LATEST", (values) => values.at(-1) ?? 0),
        { heading: `LAST ${range.toUpperCase()}`, text: bars, spare: 1 },
      ],
    }, metrics);
  };
  await printer.one({ name: () => subject.name, record }, history, async () => {
    if (measured.length === 0) return `No samples in the last ${range}.\n`;
    return await (printer.format.kind === "wide" ? allPoints() : summary()) + footer;
  });
  return ExitCode.ok;
}
