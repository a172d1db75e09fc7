// SPDX-License-Identifier: GPL-2.0-or-later
import type { Difference } from "./diff.ts";

/** Compares tables field by field and lists item by item. A missing value equals an empty one. */
export function diffFields(before: unknown, after: unknown, field = ""): Difference[] {
  const isList = Array.isArray(before ?? after);
  const isComposite = [before, after].every((value) =>
    value === undefined || (value instanceof Object && Array.isArray(value) === isList)
  );
  const isItem = field.endsWith("]") && (before === undefined || after === undefined);
  if (isComposite && !isItem) {
    const [old, now] = [before, after].map((value) => new Map(Object.entries(value ?? {})));
    return Object.keys({ ...Object(before), ...Object(after) }).flatMap((key) =>
      diffFields(old?.get(key), now?.get(key), isList ? `${field}[${key}]` : field ? `${field}.${key}` : key)
    );
  }
  const text = (value: unknown): string => typeof value === "string" ? value : JSON.stringify(value) ?? "";
  const isSame = !isItem && (before || undefined) === (after || undefined);
  return isSame ? [] : [{ field, before: text(before), after: text(after) }];
}
