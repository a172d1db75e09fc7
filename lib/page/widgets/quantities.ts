// SPDX-License-Identifier: GPL-2.0-or-later
/** The entries of a unit menu: the suffix in a flag, and its title. */
export type Units = readonly (readonly [suffix: string, title: string])[];

export const SIZE_UNITS: Units = [["MiB", "MiB"], ["GiB", "GiB"], ["TiB", "TiB"]];
export const TIME_UNITS: Units = [["s", "seconds"], ["m", "minutes"], ["h", "hours"], ["d", "days"]];

export interface Quantity {
  /** The text in the input, which may include a unit. */
  readonly typed: string;
  readonly unit: string;
}

const NUMBER = /^\d+(\.\d+)?$/;

/** Moves a typed unit into the menu. "1 GB" is 1 GiB, which the menu then shows. */
export function normalised(quantity: Quantity, units: Units): Quantity {
  const [, number = "", word] = /^([\d.]+)\s*([a-z]+)$/.exec(quantity.typed.trim().toLowerCase()) ?? [];
  const meant = word &&
    units.find(([suffix, title]) =>
      title.toLowerCase().startsWith(word) || suffix.replace("i", "").toLowerCase() === word
    );
  return meant && NUMBER.test(number) ? { typed: number, unit: meant[0] } : quantity;
}

/** As a flag takes it. Anything but a number is passed on, for the flag's parser to judge. */
export function quantityText(quantity: Quantity, units: Units): string {
  const { typed, unit } = normalised(quantity, units);
  return typed.trim() + (NUMBER.test(typed.trim()) ? unit : "");
}
