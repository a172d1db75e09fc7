// SPDX-License-Identifier: GPL-2.0-or-later
/** The values of an audit entry in words, for the CLI and the web UI. */
import type { AuditEntry } from "../../model/api.gen.ts";
import type { Vmdef } from "../../model/vm.ts";
import { type Audience, describeDefinition, diffDefinitions, type Difference } from "../definition/diff.ts";
import { diffFields } from "../definition/diff_fields.ts";

type FieldText = readonly [field: string, text: string];

/** What an entry has changed. Empty if it has created or deleted its object. */
export function auditChanges({ before, after }: AuditEntry, audience?: Audience): readonly Difference[] {
  if (before === undefined || after === undefined) return [];
  return isDefinition(before) && isDefinition(after)
    ? diffDefinitions(before, after, audience)
    : diffFields(byItemName(before), byItemName(after));
}

/** The options of the request, and the object if it was created or deleted. Empty sections are left out. */
export function auditSections(
  { parameters, before, after }: AuditEntry,
  audience?: Audience,
): readonly (readonly [title: string, fields: readonly FieldText[]])[] {
  const sections = { Options: parameters, Before: !after && before, After: !before && after };
  return Object.entries(sections)
    .map(([title, values]) =>
      [title, isDefinition(values) ? describeDefinition(values, audience) : fieldTexts(values || {})] as const
    )
    .filter(([, fields]) => fields.length > 0);
}

function isDefinition(values: unknown): values is Vmdef {
  return "cpudef" in Object(values);
}

/** Otherwise an item that is added to a sorted list would seem to change all that follow. */
function byItemName(values: object): object {
  return Object.fromEntries(
    Object.entries(values).map(([field, value]) => {
      if (!Array.isArray(value) || value.length === 0) {
        return [field, Array.isArray(value) ? undefined : value];
      }
      if (!(value[0] instanceof Object)) return [field, valueText(value)];
      const isNamed = value.every((item) => typeof item?.name === "string");
      return [field, isNamed ? Object.fromEntries(value.map((item) => [item.name, item])) : value];
    }),
  );
}

function fieldTexts(values: object): readonly FieldText[] {
  return Object.entries(values).flatMap(([field, value]): readonly FieldText[] =>
    Array.isArray(value) && value[0] instanceof Object
      ? value.map((item, at) => [`${field}[${at}]`, valueText(item)])
      : [[field, valueText(value)]]
  ).filter(([, text]) => text !== "");
}

function valueText(value: unknown): string {
  if (Array.isArray(value)) return value.map(valueText).join(", ");
  if (!(value instanceof Object)) return String(value ?? "");
  return Object.entries(value)
    .map(([key, field]) => field instanceof Object ? `${key}=(${valueText(field)})` : `${key}=${field}`).join(
      ", ",
    );
}
