// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";

interface TileProps {
  readonly path: string;
  readonly title: string;
  /** Undefined while it is not known. */
  readonly value: string | number | undefined;
  readonly of?: string | number | undefined;
  readonly note?: string | undefined;
  /** Replaces the note. */
  readonly warning?: string | false | undefined;
}

/** A figure of the home page, which leads to its screen. */
export function Tile({ path, title, value, of, note, warning }: TileProps): JSX.Element {
  return (
    <a class="card tile" href={path}>
      <span>{title}</span>
      <span>
        <strong>{value ?? "–"}</strong>
        {value !== undefined && of !== undefined && ` of ${of}`}
      </span>
      {(warning || note) && <small class={warning ? "warn" : ""}>{warning || note}</small>}
    </a>
  );
}
