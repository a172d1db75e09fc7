// SPDX-License-Identifier: GPL-2.0-or-later

/** Flags for a command. Empty and false values are left out, and a list repeats its flag. */
export function flags(
  values: Readonly<Record<string, string | number | boolean | undefined | readonly string[]>>,
): readonly string[] {
  return Object.entries(values).flatMap(([name, given]) =>
    [given].flat().flatMap((value) => {
      if (value === undefined || value === false || value === "") return [];
      if (value === true) return [`--${name}`];
      return `${value}`.startsWith("-") ? [`--${name}=${value}`] : [`--${name}`, `${value}`];
    })
  );
}

/** A value in a flag that has several: its commas are doubled. */
export function escaped(value: string): string {
  return value.replaceAll(",", ",,");
}
