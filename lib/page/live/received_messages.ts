// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The messages with commands or codes that the server has sent lately. The page passes errors and warnings
 * around as strings, and puts them into sentences of its own, so `Advice` looks their fields up here. They
 * are only parsed then, which keeps that code out of the first screen.
 */
const KEPT_MAX = 200;

const received = new Map<string, unknown>();

/** Each text with the JSON of its fields. */
export function receivedMessages(): ReadonlyMap<string, unknown> {
  return received;
}

export function remember(text: unknown, fields: unknown): void {
  if (typeof text !== "string" || !(Object(fields).commands?.length || Object(fields).codes)) return;
  received.delete(text);
  received.set(text, fields);
  const [oldest = ""] = received.keys();
  if (received.size > KEPT_MAX) received.delete(oldest);
}

/** Remembers each text that has fields in an answer, and returns the answer. */
export function rememberAll<T>(data: T): T {
  if (typeof data !== "object") return data;
  for (const key in data) {
    const [, name] = /(.*)_fields$/.exec(key) ?? [];
    if (!name) rememberAll(data[key]);
    else [data[key]].flat().forEach((fields, at) => remember([Object(data)[name]].flat()[at], fields));
  }
  return data;
}
