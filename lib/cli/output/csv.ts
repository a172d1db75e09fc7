// SPDX-License-Identifier: GPL-2.0-or-later
/** Records as CSV (RFC 4180, with line feeds). */

/**
 * Where a spreadsheet would begin a formula: at the start of a cell, or after what it takes for a separator
 * in other locales.
 */
const FORMULA = /(?<=^|[;\t\r\n])(?=[\s"]*[=+\-@＝＋－＠])/g;

/**
 * A row for each record, with a column for each field of any. Nested fields have the names that templates
 * use, such as stats.cpu. Text that would be a formula gets an apostrophe in front.
 */
export function csvText(records: readonly unknown[], hasHeaders: boolean): string {
  const rows = records.map((record) => new Map(cellsOf(record, "")));
  const names = [...new Set(rows.flatMap((row) => [...row.keys()]))];
  const filled = new Set(rows.flatMap((row) => [...row.keys()].filter((name) => row.get(name))));
  const parents = new Set(
    names.flatMap((name) => Array.from(name.matchAll(/\./g), ({ index }) => name.slice(0, index))),
  );
  // An object that is null in some records has the columns of its fields.
  const columns = names.filter((name) => filled.has(name) || !parents.has(name));
  const positions = new Map(columns.map((name, at) => [name, at]));
  // With a tag of its own for each VM, nearly all cells are empty.
  const lineOf = (row: ReadonlyMap<string, string>): string => {
    const cells = new Array<string>(columns.length);
    for (const [name, cell] of row) {
      const at = positions.get(name);
      if (at !== undefined) cells[at] = quoted(cell);
    }
    return `${cells.join(",")}\n`;
  };
  const header = hasHeaders && rows.length > 0 ? `${columns.map(inert).map(quoted).join(",")}\n` : "";
  return header + rows.map(lineOf).join("");
}

function* cellsOf(value: unknown, name: string): Generator<readonly [string, string]> {
  if (value === null || value === undefined) yield [name, ""];
  else if (typeof value === "string") yield [name, inert(value)];
  else if (typeof value !== "object") yield [name, String(value)];
  else if (Array.isArray(value)) {
    const areWords = value.every((item) => typeof item !== "object" && /^\S+$/.test(String(item)));
    yield [name, inert(areWords ? value.join(" ") : JSON.stringify(value))];
  } else {
    for (const [key, field] of Object.entries(value)) {
      yield* cellsOf(field, name ? `${name}.${key}` : key);
    }
  }
}

function inert(text: string): string {
  return text.replace(FORMULA, "'");
}

function quoted(cell: string): string {
  return /[",;\t\r\n]|^\s|\s$/.test(cell) ? `"${cell.replaceAll('"', '""')}"` : cell;
}
