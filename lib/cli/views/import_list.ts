// SPDX-License-Identifier: GPL-2.0-or-later
import type { DefinitionIssue, ImportVerdict } from "../../model/api.gen.ts";
import type { View } from "../output/printer.ts";

/** Something that an import keeps or changes, warns of, or is refused for. */
export interface ImportLine {
  readonly what: "keeps" | "changes" | "warns" | "refused";
  readonly text: string;
}

/** Everything about an import, with the reasons against it last. */
export function importLines({ keeps, changes, warnings, obstacles }: ImportVerdict): readonly ImportLine[] {
  const lines = (what: ImportLine["what"], texts: readonly string[]) => texts.map((text) => ({ what, text }));
  return [
    ...lines("keeps", keeps),
    ...lines("changes", changes),
    ...lines("warns", warnings.map(issueText)),
    ...lines("refused", obstacles.map(issueText)),
  ];
}

/** "osdisk.path: is in use". */
function issueText({ field, message }: DefinitionIssue): string {
  return `${field.replace(/^vmdef\./, "")}: ${message}`;
}

const STYLES = { keeps: undefined, changes: "green", warns: "yellow", refused: "red" } as const;

/** Imports as `vm import` prints them. */
export const IMPORT_VIEW: View<ImportLine> = {
  name: ({ text }) => text,
  columns: [
    { heading: "IMPORT", text: ({ what }) => what, style: ({ what }) => STYLES[what] },
    { heading: "WHAT", text: ({ text }) => text, minWidth: 20, wraps: true },
  ],
  record: ({ what, text }) => ({ what, text }),
};
