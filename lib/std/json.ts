// SPDX-License-Identifier: GPL-2.0-or-later
/** Parses JSON. Returns undefined if the text is not JSON, or if bytes are not UTF-8. */
export function parseIfJson(json: string | Uint8Array): unknown {
  try {
    return JSON.parse(
      typeof json === "string" ? json : new TextDecoder("utf-8", { fatal: true }).decode(json),
    );
  } catch {
    return undefined;
  }
}

/** Whether two values of plain data are equal at any depth. Unlike Node's function, it works in browsers. */
export function isSameData(one: unknown, other: unknown): boolean {
  if (Object.is(one, other)) return true;
  if (typeof one !== "object" || typeof other !== "object" || !one || !other) return false;
  const [entries, others] = [Object.entries(one), new Map(Object.entries(other))];
  return Array.isArray(one) === Array.isArray(other) && entries.length === others.size &&
    entries.every(([key, value]) => others.has(key) && isSameData(value, others.get(key)));
}
