// SPDX-License-Identifier: GPL-2.0-or-later
import type { Colours, Style } from "./colours.ts";
import { sanitize } from "./sanitize.ts";
import { cut, type Measure, wrapTo } from "./width.ts";

/** A column of a table of T. */
export interface Column<T> {
  /** In capitals. It is stable between versions, because scripts look for it. */
  readonly heading: string;
  /** The text of a cell. The table sanitizes it. */
  readonly text: (row: T) => string;
  readonly style?: (row: T) => Style | undefined;
  /** Whether to align it right, for numbers. */
  readonly right?: boolean;
  /** Whether it is only shown with -o wide. */
  readonly wide?: boolean;
  /** On a narrow terminal, columns with this number are left out, the highest first. */
  readonly spare?: number;
  /** If that is not enough, cells are cut down to this width. Without it they are not cut. */
  readonly minWidth?: number;
  /** Whether long texts continue in the next lines instead of being cut. */
  readonly wraps?: boolean;
}

export interface TableOptions {
  readonly headers: boolean;
  /** Columns of the terminal, or undefined for lines of any length. */
  readonly width: number | undefined;
  readonly colours: Colours;
  readonly measure: Measure;
}

const GAP = 2;
/** The last resort of a narrow terminal: all columns are cut down to this width. */
const NARROWEST = 3;

/** Lays out a table in aligned columns. Each line ends with a line break. */
export function renderTable<T>(columns: readonly Column<T>[], rows: readonly T[], o: TableOptions): string {
  const { measure } = o;
  const cells = columns.map((column) => ({
    column,
    texts: rows.map((row) => sanitize(column.text(row)) || "-"),
  }));
  const fitted = fit(
    cells.map(({ column, texts }) => ({
      column,
      texts,
      width: Math.max(o.headers ? column.heading.length : 0, 1, ...texts.map(measure)),
    })),
    o.width,
  );
  const lines: string[] = [];
  if (o.headers) {
    const heading = fitted.map(({ column, width }) => cell(column.heading, width, column.right, measure));
    lines.push(o.colours.paint(joined(heading), "bold"));
  }
  rows.forEach((row, i) => {
    const columns = fitted.map(({ column, texts, width }) => {
      const text = texts[i] ?? "";
      const parts = column.wraps ? wrapTo(text, width, measure) : [text];
      const style = column.style?.(row);
      return parts.map((part) => painted(cell(part, width, column.right, measure), style, o.colours));
    });
    const height = Math.max(1, ...columns.map((parts) => parts.length));
    for (let n = 0; n < height; n++) {
      lines.push(joined(columns.map((parts, at) => parts[n] ?? " ".repeat(fitted[at]?.width ?? 0))));
    }
  });
  return lines.map((line) => `${line}\n`).join("");
}

/** Colours only the words, so that trimming the end of a line never removes a part of a sequence. */
function painted(text: string, style: Style | undefined, colours: Colours): string {
  return style === undefined ? text : text.replace(/\S(?:.*\S)?/u, (words) => colours.paint(words, style));
}

interface Fitted<T> {
  readonly column: Column<T>;
  readonly texts: readonly string[];
  readonly width: number;
}

/** Leaves out and narrows columns until the table fits the terminal, as far as possible. */
function fit<T>(all: readonly Fitted<T>[], limit: number | undefined): readonly Fitted<T>[] {
  if (limit === undefined) return all;
  let columns = [...all];
  while (totalOf(columns, minWidthOf) > limit) {
    const spare = columns.filter(({ column }) => column.spare !== undefined)
      .sort((a, b) => (b.column.spare ?? 0) - (a.column.spare ?? 0))[0];
    if (spare === undefined) break;
    columns = columns.filter((column) => column !== spare);
  }
  return narrowed(narrowed(columns, limit, minWidthOf), limit, () => NARROWEST);
}

/** Narrows the widest column by one again and again, so that all long columns are cut alike. */
function narrowed<T>(
  fitted: readonly Fitted<T>[],
  limit: number,
  minWidth: (column: Fitted<T>) => number,
): readonly Fitted<T>[] {
  let columns = fitted;
  for (let excess = totalOf(columns, ({ width }) => width) - limit; excess > 0; excess--) {
    const widest = columns.filter((each) => each.width > minWidth(each)).sort((a, b) => b.width - a.width)[0];
    if (widest === undefined) break;
    columns = columns.map((each) => each === widest ? { ...each, width: each.width - 1 } : each);
  }
  return columns;
}

function minWidthOf<T>({ column, width }: Fitted<T>): number {
  return column.minWidth === undefined ? width : Math.min(width, column.minWidth);
}

function totalOf<T>(columns: readonly Fitted<T>[], of: (column: Fitted<T>) => number): number {
  return columns.reduce((sum, column) => sum + of(column), 0) + GAP * Math.max(0, columns.length - 1);
}

function joined(cells: readonly string[]): string {
  return cells.join(" ".repeat(GAP)).trimEnd();
}

function cell(
  text: string,
  width: number,
  right: boolean | undefined,
  measure: Measure,
): string {
  const fitting = cut(text, width, measure);
  const blank = " ".repeat(Math.max(0, width - measure(fitting)));
  return right ? blank + fitting : fitting + blank;
}
