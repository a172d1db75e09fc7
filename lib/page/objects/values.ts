// SPDX-License-Identifier: GPL-2.0-or-later
import { countOf, formatSize, sizeOf } from "../../cli/output/units.ts";
import { isUuid } from "../../model/uuid.ts";
import { ApiError, messageOf } from "../live/api.ts";
import { cluster } from "../live/store.ts";
import type { Values } from "../parts/form_field.tsx";
import { linesOf } from "../parts/tags.tsx";

type Texts<Key extends string> = { readonly [K in Key]?: string };

export const NAME = { key: "name", label: "Name", isRequired: true, isHalf: true } as const;

/** An error that appears below a field. */
export function invalid(field: string, message: string): ApiError {
  return new ApiError(message, 0, [{ field, message }]);
}

/** Parses a field, unless it is undefined. */
export function parsed<Key extends string, T>(
  values: Texts<NoInfer<Key>>,
  key: Key,
  parse: (text: string) => T,
): T | undefined {
  const text = values[key];
  try {
    return text === undefined ? undefined : parse(text);
  } catch (error) {
    throw invalid(key, messageOf(error).trim());
  }
}

/** A whole number. @param empty what an empty field means */
export function countIn<Key extends string>(
  values: Texts<NoInfer<Key>>,
  key: Key,
  empty?: number,
): number | undefined {
  return parsed(values, key, (text) => countOf(text || undefined, "") ?? empty);
}

/** A size in MiB. */
export function sizeIn<Key extends string>(
  values: Texts<NoInfer<Key>>,
  key: Key,
  empty?: number,
): number | undefined {
  return parsed(values, key, (text) => sizeOf(text || undefined, "") ?? empty);
}

/** A size as a flag takes it. */
export function sizeFlag(mib: number | undefined): string {
  return mib === undefined ? "" : formatSize(mib, "");
}

/** The entries of a comma-separated list. */
export function itemsOf(text: string): readonly string[] {
  return [...new Set(linesOf(text.replaceAll(",", "\n")))];
}

/** Only what the user has changed is sent, so an edit cannot damage the rest. */
export function changed<V extends Values>(before: V, now: V): Partial<V> {
  return Object.fromEntries(Object.entries(now).filter(([key, value]) => value !== before[key])) as Partial<
    V
  >;
}

/** Flags clear a setting with `none`. */
export function orNone<T extends string | readonly string[]>(value: T | undefined): T | "none" | undefined {
  return value?.length === 0 ? "none" : value;
}

/** The UUID of the host or VM that a user has named. A UUID may be that of a deleted one. */
export function uuidOf(ref: string, kind: "host" | "VM"): string {
  if (isUuid(ref)) return ref;
  const [one, other] = [...(kind === "VM" ? cluster.vms : cluster.hosts).values()].filter(({ name }) =>
    name === ref
  );
  if (!one) throw new Error(`There is no ${kind} "${ref}"`);
  if (other) throw new Error(`Several ${kind}s are called "${ref}"; use a UUID`);
  return one.uuid;
}

/** A name for a form that asks for none: `wanted`, or that with the first free number. */
export function freeName(wanted: string, existing: readonly { readonly name: string }[]): string {
  const taken = new Set(existing.map(({ name }) => name));
  let name = wanted;
  for (let number = 2; taken.has(name); number++) name = `${wanted}${number}`;
  return name;
}
