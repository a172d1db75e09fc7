// SPDX-License-Identifier: GPL-2.0-or-later
import { LABEL, LABEL_RULE } from "../../model/placement_rules.ts";
import { Issues } from "../../model/rules.ts";
import type { Input } from "../core/input.ts";
import { readChoice } from "../definition/choices.ts";
import { Field } from "../definition/field.ts";
import type { Entry } from "./files.ts";
import type { Declared, Fields, Kind } from "./kind.ts";

/** What the files say. */
export interface Declaration {
  /** All that they could declare. */
  readonly kinds: readonly Kind[];
  readonly objects: readonly Declared[];
  readonly stack: string | undefined;
  /** Whether they are all of their stack, as far as one can tell. */
  readonly isWholeStack: boolean;
}

export function declaredIn(
  entries: readonly Entry[],
  kinds: readonly Kind[],
  input: Input,
  mistakes: string[],
): Declaration {
  const found = new Map<string, Declared>();
  const kindNames = ["stack", ...kinds.map(({ name }) => name)];
  for (const { value, at } of entries) {
    const issues = new Issues();
    if (!new Field(issues, "", value).isTable) {
      mistakes.push(`${at("")}: expected a table with a kind and a name`);
      continue;
    }
    const { kind: word = "vm", name: text, $schema: _, ...fields } = value as Fields;
    const kind = readChoice(new Field(issues, "kind", word), kindNames) ?? "";
    const name = new Field(issues, "name", text).text();
    const key = kind === "stack" ? kind : `${kind}/${name}`;
    const first = found.get(key);
    issues.check(!/^\.{0,2}$/.test(name ?? "-"), "name", "must not be empty, or only dots");
    if (kind === "stack") {
      issues.check(!name || LABEL.test(name), "name", LABEL_RULE);
      for (const field of Object.keys(fields)) issues.add(field, "is not known");
    }
    if (first) mistakes.push(`${at("name")}: ${key} is declared twice; see ${first.at?.("name")}`);
    else if (name && issues.found.length === 0) found.set(key, { kind, name, fields, at });
    mistakes.push(...issues.found.map(({ field, message }) => `${at(field)}: ${field} ${message}`));
  }
  if (mistakes.length === 0 && found.size === 0) mistakes.push("the files declare nothing");
  const declaresTeam = [...found.values()].some(({ kind }) => kind === "team");
  const own = found.get("stack")?.name;
  const stack = input.string("stack") ?? own;
  if (stack !== undefined && !LABEL.test(stack)) mistakes.push(`--stack ${LABEL_RULE}`);
  if (own !== undefined && stack !== own) mistakes.push(`--stack is "${stack}", but the files name "${own}"`);
  if (own === undefined && input.flag("prune")) {
    mistakes.push('--prune needs all files of a stack, and among them a document with "kind: stack"');
  } else if (stack === undefined && input.flag("adopt") && !declaresTeam) {
    mistakes.push('--adopt needs --stack, or a document with "kind: stack" and a name');
  }
  if (input.flag("restore") && input.flag("no-restore")) {
    mistakes.push("--restore and --no-restore cannot be combined");
  }
  found.delete("stack");
  return { kinds, objects: [...found.values()], stack, isWholeStack: own !== undefined };
}
