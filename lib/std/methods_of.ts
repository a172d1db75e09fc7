// SPDX-License-Identifier: GPL-2.0-or-later
/** Some methods of an object, bound to it, so that they can be spread into another object. */
export function methodsOf<T extends Record<K, (...args: never[]) => unknown>, K extends keyof T>(
  object: T,
  ...names: readonly K[]
): Pick<T, K> {
  return Object.fromEntries(names.map((name) => [name, object[name].bind(object)])) as Pick<T, K>;
}
