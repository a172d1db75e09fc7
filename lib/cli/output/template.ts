// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";

/**
 * Fills in a template. {name}, {stats.cpu} and {disks.0.path} are fields, {{ and }} are braces, \n and \t are
 * a line break and a tab.
 * @throws VirtxError invalid, with the existing fields
 */
export function fillTemplate(template: string, record: unknown): string {
  return template.replace(/\{\{|\}\}|\\[nt\\]|\{([^{}]*)\}/g, (mark, path?: string) => {
    if (path !== undefined) return shown(lookUp(record, path));
    return MARKS[mark] ?? mark;
  });
}

const MARKS: Readonly<Record<string, string>> = {
  "{{": "{",
  "}}": "}",
  "\\n": "\n",
  "\\t": "\t",
  "\\\\": "\\",
};

function lookUp(record: unknown, path: string): unknown {
  let at = record;
  for (const part of path.split(".")) {
    if (typeof at !== "object" || at === null || !Object.hasOwn(at, part)) {
      const there = typeof at === "object" && at !== null ? Object.keys(at).join(", ") : "nothing";
      throw new VirtxError(
        "invalid",
        `--output: there is no field {${path}}; instead of "${part}", use one of: ${there}`,
      );
    }
    at = Reflect.get(at, part);
  }
  return at;
}

function shown(value: unknown): string {
  if (value === null || value === undefined) return "";
  return typeof value === "object" ? JSON.stringify(value) : String(value);
}
