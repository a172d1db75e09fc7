// SPDX-License-Identifier: GPL-2.0-or-later
import { delay } from "../std/delay.ts";
import { TextBuffer } from "./text_buffer.ts";

/** The media type of Prometheus' text format, which {@link Metrics.text} returns. */
export const METRICS_TYPE = "text/plain; version=0.0.4; charset=utf-8";

/**
 * What distinguishes a value from others of its name. Prometheus stores each combination as a time series.
 */
export type Labels = Readonly<Record<string, string>>;

/** A value with its labels. */
export interface Sample {
  readonly value: number;
  readonly labels?: Labels;
  /** Appended to the name, as `_sum` in a histogram. */
  readonly suffix?: string;
}

/** Returns the current value, or several with different labels. Must be quick. */
export type Reading = () => number | Iterable<Sample>;

/**
 * A figure that each row of a table has, unless `read` returns undefined. A counter's name ends in
 * `_total`.
 */
export type Column<Row> = readonly [name: string, help: string, read: (row: Row) => number | undefined];

/** A row of a table with its labels, from {@link labelsText}. */
export type Labelled<Row> = readonly [labels: string, row: Row];

type MetricType = "gauge" | "counter" | "histogram";

/** How long writing may block the main thread before other work gets its turn, in ms. */
const SLICE_MS = 8;

/**
 * The figures of this host for monitoring. Their names follow Prometheus' conventions: `virtxd_` or
 * `process_` first, base units, and `_total` for what only grows.
 *
 * A figure that exists already is read when somebody asks for the text. Events are counted when they happen.
 */
export class Metrics {
  /** What writes each figure or table, by its name. It yields wherever it may pause. */
  readonly #writers = new Map<string, (out: TextBuffer) => Iterable<void>>();
  #lastLength = 0;

  /** Adds a figure that can rise and fall. */
  gauge(name: string, help: string, read: Reading): void {
    this.#add(name, "gauge", help, read);
  }

  /** Adds a figure that only grows, and that is kept elsewhere. */
  total(name: string, help: string, read: Reading): void {
    this.#add(name, "counter", help, read);
  }

  /**
   * Adds a count of events.
   * @param label what distinguishes them
   * @param values the values that the label can have. All counts begin with 0, so that monitoring sees the
   * first event as an increase.
   */
  counter<Value extends string>(
    name: string,
    help: string,
    label: string,
    values: readonly Value[],
  ): Counter<Value> {
    const counter = new Counter(label, values);
    this.total(name, help, () => counter.samples());
    return counter;
  }

  /**
   * Adds a distribution of values.
   * @param labels the names of its labels
   * @param bounds the upper limits of its buckets, in ascending order
   */
  histogram(name: string, help: string, labels: readonly string[], bounds: readonly number[]): Histogram {
    const histogram = new Histogram(labels, bounds);
    this.#add(name, "histogram", help, () => histogram.samples());
    return histogram;
  }

  /**
   * Adds several figures of many things, such as disks. The labels of each are only written out once.
   * @param prefix of the names of all columns
   */
  table<Row>(prefix: string, rows: () => Iterable<Labelled<Row>>, columns: readonly Column<Row>[]): void {
    this.#writers.set(prefix, function* (out) {
      using parts = new TextBuffer();
      const labelled = Array.from(rows(), ([labels, row]) => ({ labels: parts.add(`{${labels}} `), row }));
      for (const [suffix, help, read] of columns) {
        yield;
        const name = `${prefix}_${suffix}`;
        out.add(headText(name, name.endsWith("_total") ? "counter" : "gauge", help));
        const start = parts.add(name);
        for (const { labels, row } of labelled) {
          const value = read(row);
          if (value !== undefined) out.addLine(start, labels, value);
        }
      }
    });
  }

  /**
   * Adds the states of many things: for each a figure with the label `state` that is 1, and 0 for the others.
   * @param states their names and codes
   */
  stateSet(
    name: string,
    help: string,
    states: readonly (readonly [string, number])[],
    rows: () => Iterable<Labelled<number>>,
  ): void {
    this.#writers.set(name, function* (out) {
      using parts = new TextBuffer();
      const ends = states.map(([state, code]) => ({ end: parts.add(`,state="${state}"} `), code }));
      out.add(headText(name, "gauge", help));
      for (const [labels, present] of rows()) {
        const start = parts.add(`${name}{${labels}`);
        for (const { end, code } of ends) out.addLine(start, end, Number(code === present));
      }
      yield;
    });
  }

  /** All figures in Prometheus' text format, version 0.0.4. */
  text(): string {
    const out = new TextBuffer();
    for (const write of this.#writers.values()) Array.from(write(out));
    return new TextDecoder().decode(out.bytes);
  }

  /** The same as UTF-8. It is written in slices, because 1,000 VMs make several megabytes. */
  async bytes(): Promise<Uint8Array<ArrayBuffer>> {
    const out = new TextBuffer(Math.ceil(1.1 * this.#lastLength));
    let sliceStart = performance.now();
    for (const write of this.#writers.values()) {
      for (const _pause of write(out)) {
        out.trim();
        if (performance.now() - sliceStart < SLICE_MS) continue;
        await delay(0);
        sliceStart = performance.now();
      }
    }
    this.#lastLength = out.bytes.length;
    return out.bytes;
  }

  #add(name: string, type: MetricType, help: string, read: Reading): void {
    this.#writers.set(name, function* (out) {
      out.add(headText(name, type, help) + samplesText(name, read()));
      yield;
    });
  }
}

/** Counts events by the value of one label. */
export class Counter<Value extends string> {
  readonly #label: string;
  readonly #counts: Map<Value, number>;

  constructor(label: string, values: readonly Value[]) {
    this.#label = label;
    this.#counts = new Map(values.map((value) => [value, 0]));
  }

  add(value: Value): void {
    this.#counts.set(value, (this.#counts.get(value) ?? 0) + 1);
  }

  *samples(): Generator<Sample> {
    for (const [value, count] of this.#counts) yield { labels: { [this.#label]: value }, value: count };
  }
}

interface Distribution {
  readonly labels: Labels;
  /** How many values each bucket has, without those of the smaller ones. */
  readonly counts: number[];
  sum: number;
}

/** The distributions whose first labels are the same, by their next label. */
interface Branch {
  readonly next: Map<string, Branch>;
  distribution: Distribution | undefined;
}

/** Counts values by size, separately for each combination of labels. */
export class Histogram {
  readonly #names: readonly string[];
  readonly #bounds: readonly number[];
  readonly #series: Distribution[] = [];
  /** Finds a distribution label by label. A key of all labels would have to be built and hashed each time. */
  readonly #root: Branch = { next: new Map(), distribution: undefined };

  constructor(labels: readonly string[], bounds: readonly number[]) {
    this.#names = labels;
    this.#bounds = [...bounds, Infinity];
  }

  /** Counts a value. It is called for each request, so it must be fast. @param labels in their order */
  observe(value: number, labels: readonly string[]): void {
    let branch = this.#root;
    for (const label of labels) {
      let next = branch.next.get(label);
      if (next === undefined) branch.next.set(label, next = { next: new Map(), distribution: undefined });
      branch = next;
    }
    const series = branch.distribution ??= this.#begin(labels);
    let bucket = 0;
    while (value > (this.#bounds[bucket] ?? Infinity)) bucket++;
    series.counts[bucket] = (series.counts[bucket] ?? 0) + 1;
    series.sum += value;
  }

  /** A bucket includes the smaller ones. */
  *samples(): Generator<Sample> {
    for (const { labels, counts, sum } of this.#series) {
      let count = 0;
      for (const [at, bound] of this.#bounds.entries()) {
        count += counts[at] ?? 0;
        yield { suffix: "_bucket", labels: { ...labels, le: numberText(bound) }, value: count };
      }
      yield { suffix: "_sum", labels, value: sum };
      yield { suffix: "_count", labels, value: count };
    }
  }

  #begin(values: readonly string[]): Distribution {
    const labels = Object.fromEntries(this.#names.map((name, at) => [name, values[at] ?? ""]));
    const series = { labels, counts: this.#bounds.map(() => 0), sum: 0 };
    this.#series.push(series);
    return series;
  }
}

function headText(name: string, type: MetricType, help: string): string {
  return `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n`;
}

function samplesText(name: string, values: ReturnType<Reading>): string {
  const samples = typeof values === "number" ? [{ value: values }] : values;
  let text = "";
  for (const { suffix = "", labels, value } of samples) {
    text += `${name}${suffix}${labels ? `{${labelsText(labels)}}` : ""} ${numberText(value)}\n`;
  }
  return text;
}

/** Labels as they stand between the braces. Two such texts are joined by a comma. */
export function labelsText(labels: Labels): string {
  let text = "";
  for (const name in labels) text += `${text && ","}${name}="${escape(labels[name] ?? "")}"`;
  return text;
}

const ESCAPES: Readonly<Record<string, string>> = { "\\": "\\\\", '"': '\\"', "\n": "\\n" };

function escape(value: string): string {
  if (!/[\\"\n]/.test(value)) return value;
  return value.replace(/[\\"\n]/g, (character) => ESCAPES[character] ?? character);
}

function numberText(value: number): string {
  return value === Infinity ? "+Inf" : String(value);
}
