// SPDX-License-Identifier: GPL-2.0-or-later
import { isForPeople } from "./format.ts";
import { Printer, type View } from "./printer.ts";
import type { Column } from "./table.ts";

/** Keeps the list of one profile instead of printing it. Its rows are numbered. */
export class ProfileList extends Printer {
  view: View<number> = { columns: [], name: String, record: () => ({}) };
  length = 0;

  constructor(readonly profile: string, { terminal, format, headers }: Printer) {
    super(terminal, format, headers);
  }

  override list<T>({ columns, name, record }: View<T>, items: readonly T[]): Promise<void> {
    const item = (index: number): T => items[index] as T;
    this.length = items.length;
    this.view = {
      name: (index) => name(item(index)),
      record: (index) => record(item(index)),
      columns: columns.map((column) => ({
        ...column,
        text: (index) => column.text(item(index)),
        style: (index) => column.style?.(item(index)),
      })),
    };
    return Promise.resolve();
  }
}

interface Row {
  readonly list: ProfileList;
  readonly index: number;
}

/** Prints the lists as one, with the profile in each row. */
export async function printJoined(printer: Printer, lists: readonly ProfileList[]): Promise<void> {
  const rows = lists.flatMap((list) => Array.from({ length: list.length }, (_, index) => ({ list, index })));
  const view: View<Row> = {
    // A bare name, piped into another command, would select its namesake in the default cluster.
    name: ({ list, index }) => `${list.profile}:${list.view.name(index)}`,
    record: ({ list, index }) => ({ profile: list.profile, ...list.view.record(index) }),
    columns: [{ heading: "PROFILE", text: ({ list }) => list.profile }, ...joinedColumns(lists)],
  };
  if (!isForPeople(printer.format)) printer.collect(view, rows);
  else if (view.columns.length > 1) printer.terminal.write(await printer.table(view, rows));
}

/** A list has some columns only if there is something to show in them. */
function joinedColumns(lists: readonly ProfileList[]): readonly Column<Row>[] {
  const joined: Column<Row>[] = [];
  for (const { view } of lists) {
    let position = -1;
    for (const column of view.columns) {
      const isSame = ({ heading }: Column<never>): boolean => heading === column.heading;
      if (!joined.some(isSame)) {
        joined.splice(position + 1, 0, {
          ...column,
          text: ({ list, index }) => list.view.columns.find(isSame)?.text(index) ?? "",
          style: ({ list, index }) => list.view.columns.find(isSame)?.style?.(index),
        });
      }
      position = joined.findIndex(isSame);
    }
  }
  return joined;
}
