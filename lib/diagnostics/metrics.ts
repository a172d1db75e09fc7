// SPDX-License-Identifier: GPL-2.0-or-later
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

type MetricType = "gauge" | "counter" | "histogram";

interface Family {
  readonly type: MetricType;
  readonly help: string;
  readonly read: Reading;
}

/**
 * The figures of this host for monitoring. Their names follow Prometheus' conventions: `virtxd_` or
 * `process_` first, base units, and `_total` for what only grows.
 *
 * A figure that exists already is read when somebody asks for the text. Events are counted when they happen.
 */
export class Metrics {
  readonly #families = new Map<string, Family>();

  /** Adds a figure that can rise and fall. */
  gauge(name: string, help: string, read: Reading): void {
    this.#families.set(name, { type: "gauge", help, read });
  }

  /** Adds a figure that only grows, and that is kept elsewhere. */
  total(name: string, help: string, read: Reading): void {
    this.#families.set(name, { type: "counter", help, read });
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
    this.#families.set(name, { type: "histogram", help, read: () => histogram.samples() });
    return histogram;
  }

  /** All figures in Prometheus' text format, version 0.0.4. */
  text(): string {
    return Array.from(this.#families, ([name, family]) => familyText(name, family)).join("");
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

function familyText(name: string, { type, help, read }: Family): string {
  const values = read();
  const samples = typeof values === "number" ? [{ value: values }] : values;
  let text = `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n`;
  for (const { suffix = "", labels, value } of samples) {
    text += `${name}${suffix}${labels ? labelsText(labels) : ""} ${numberText(value)}\n`;
  }
  return text;
}

function labelsText(labels: Labels): string {
  return `{${Object.entries(labels).map(([name, value]) => `${name}="${escape(value)}"`).join(",")}}`;
}

const ESCAPES: Readonly<Record<string, string>> = { "\\": "\\\\", '"': '\\"', "\n": "\\n" };

function escape(value: string): string {
  return value.replace(/[\\"\n]/g, (character) => ESCAPES[character] ?? character);
}

function numberText(value: number): string {
  return value === Infinity ? "+Inf" : String(value);
}
