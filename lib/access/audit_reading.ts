// SPDX-License-Identifier: GPL-2.0-or-later
/** Searches and verifies an audit log, be it this host's own or a copy. */
import { displayName } from "../model/access/principal.ts";
import { VirtxError } from "../model/error.ts";
import { parseIfJson } from "../std/json.ts";
import { type AuditEntry, AuditEntrySchema } from "../wire/audit.ts";
import { LineHasher } from "./line_hasher.ts";

/** The files of a log. */
export interface AuditFiles {
  /** See {@link logFiles}. */
  names(): Promise<readonly string[]>;
  /** See lineBlocks. */
  blocks(name: string, from: "start" | "end"): AsyncIterable<string>;
}

/** Where the chain of an audit trail is broken. */
export interface AuditFlaw {
  /** The number of the first entry that does not follow from the one before it. */
  readonly n: number;
  readonly reason: string;
}

/** The fields by which entries can be selected. */
const FILTERS = ["target", "who", "operation", "name"] as const;

/** Entries must match each field that is given. */
export interface AuditSearch extends Partial<Record<(typeof FILTERS)[number], string | undefined>> {
  /** Only entries with a lower number. */
  readonly before?: number | undefined;
  /** Only entries up to this time. */
  readonly until?: number | undefined;
}

const FILE_NAME = /^\d{12}\.jsonl$/;
const TIME = /^\{"n":\d+,"time":(\d+)/;

/** The files of a log among those of its directory, the oldest first. */
export function logFiles(names: readonly string[]): string[] {
  return names.filter((name) => FILE_NAME.test(name)).sort();
}

/** Returns the newest entries first. Only lines that contain the wanted values are parsed. */
export async function* searchLog(
  log: AuditFiles,
  search: AuditSearch,
  signal?: AbortSignal,
): AsyncGenerator<AuditEntry> {
  const { before = Infinity, until = Infinity } = search;
  const filters = FILTERS.filter((field) => search[field] !== undefined);
  // A display name is only a part of the recorded one.
  const values = filters.map((field) => {
    const quoted = JSON.stringify(search[field]);
    return field === "who" ? quoted.slice(1, -1) : quoted;
  });
  const mayMatch = (text: string): boolean => values.every((value) => text.includes(value));
  for (const name of (await log.names()).toReversed()) {
    if (Number.parseInt(name) >= before) continue;
    for await (const block of log.blocks(name, "end")) {
      requireWanted(signal);
      if (!mayMatch(block)) continue;
      for (const line of linesIn(block).filter(mayMatch).reverse()) {
        const entry = Number(TIME.exec(line)?.[1]) > until ? undefined : parseEntry(line);
        if (entry === undefined || entry.n >= before) continue;
        if (filters.every((field) => valuesOf(entry, field).includes(search[field]))) yield entry;
      }
    }
  }
}

/** The values by which a filter finds an entry. */
function valuesOf(entry: AuditEntry, filter: (typeof FILTERS)[number]): readonly unknown[] {
  switch (filter) {
    case "who":
      return [entry.who, displayName(entry.who ?? "")];
    case "target":
      return [entry.target, entry.vm];
    case "name":
      return [entry.name, entry.target, entry.after?.name];
    case "operation":
      return [entry.operation];
  }
}

/**
 * Checks the chain of all files that are left. Undefined if it is unbroken.
 * @param newest the number that it must reach
 */
export async function findFlaw(
  log: AuditFiles,
  newest: number,
  signal?: AbortSignal,
): Promise<AuditFlaw | undefined> {
  using hasher = new LineHasher();
  let last: { readonly n: number; readonly hash: string } | undefined;
  for (const name of await log.names()) {
    const first = Number.parseInt(name);
    if (last !== undefined && first !== last.n + 1) return { n: last.n + 1, reason: "entries are missing" };
    let n = first;
    for await (const block of log.blocks(name, "start")) {
      requireWanted(signal);
      for (const line of linesIn(block)) {
        const reason = brokenLink(line, n, last?.hash);
        if (reason !== undefined) return { n, reason };
        last = { n: n++, hash: hasher.hash(line) };
      }
    }
  }
  const n = last?.n ?? 0;
  return n >= newest ? undefined : { n: n + 1, reason: "the newest entries are missing" };
}

export function linesIn(text: string): string[] {
  return text.split("\n").filter((line) => line !== "");
}

function requireWanted(signal: AbortSignal | undefined): void {
  if (signal?.aborted) {
    throw new VirtxError("unavailable", "Cannot read the audit log: the request was cancelled");
  }
}

/** Why a line is not entry `n` after a line with that hash. Undefined if it is, or is no entry at all. */
function brokenLink(line: string, n: number, previous: string | undefined): string | undefined {
  // The schema costs more than all the rest, and only matters for a line that does not fit.
  const unchecked = parseIfJson(line) as Partial<AuditEntry> | null | undefined;
  const fits = unchecked?.n === n && (previous === undefined || unchecked.previous === previous);
  if (fits || parseEntry(line) === undefined) return undefined;
  return unchecked?.n === n ? "the entry before it was changed" : "entries are missing, or were added";
}

/** Returns undefined for what is left of a line that a crash has cut off. */
function parseEntry(line: string): AuditEntry | undefined {
  return AuditEntrySchema.safeParse(parseIfJson(line)).data;
}
