// SPDX-License-Identifier: GPL-2.0-or-later
const NOTE = "<!-- Generated: run tests/unit/scripts/reference_test.ts with UPDATE_GOLDEN=1. -->";

export function page(title: string, blocks: readonly string[]): string {
  return [`# ${title}`, NOTE, ...blocks].join("\n\n") + "\n";
}

/** Columns are not padded, so that a change touches only its own row. */
export function table(headers: readonly string[], rows: readonly (readonly string[])[]): string {
  return [headers, headers.map(() => "---"), ...rows]
    .map((cells) => `| ${cells.map(escapeCell).join(" | ")} |`).join("\n");
}

export function code(text: string): string {
  return `\`${text}\``;
}

function escapeCell(text: string): string {
  return text.replace(/`[^`]*`|[<*]/g, (found) => found.length > 1 ? found : `\\${found}`)
    .replaceAll("|", "\\|").replaceAll("\n", " ");
}
