// SPDX-License-Identifier: GPL-2.0-or-later
import type { ComponentChildren, JSX } from "preact";
import type { FieldProps } from "../parts/forms.tsx";
import { Icon } from "../parts/icon.tsx";
import { capitalised } from "../parts/states.tsx";
import { linesOf } from "../parts/tags.tsx";
import { Group, useControls } from "./group.tsx";

interface Props<Row> extends FieldProps {
  /** What one row is, such as "inbound rule". */
  readonly noun: string;
  readonly parse: (line: string) => Row;
  readonly format: (row: Row) => string;
  /** A row that the user has just added. */
  readonly blank: Row;
  readonly children: (row: Row, change: (more: Partial<Row>) => void) => ComponentChildren;
}

/** A list whose entries each have several controls. Its value has one entry on each line. */
export function RowsField<Row extends object>(props: Props<Row>): JSX.Element {
  const { noun, parse, format, blank, children } = props;
  const [rows, enter] = useControls<readonly Row[]>(
    props,
    (text) => linesOf(text).map((line) => parse(line)),
    (rows) => rows.map((row) => format(row)).join("\n"),
  );
  return (
    <Group label={props.label} hint={props.hint} problem={props.problem}>
      {rows.map((row, at) => (
        <div key={at} class="entry" role="group" aria-label={`${capitalised(noun)} ${at + 1}`}>
          <div class="controls">
            {children(row, (more) => enter(rows.with(at, { ...row, ...more })))}
          </div>
          <button
            type="button"
            class="quiet"
            aria-label={`Remove ${noun} ${at + 1}`}
            onClick={() => enter(rows.toSpliced(at, 1))}
          >
            <Icon name="close" />
          </button>
        </div>
      ))}
      <div>
        <button type="button" onClick={() => enter([...rows, blank])}>
          <Icon name="plus" />Add {noun}
        </button>
      </div>
    </Group>
  );
}
