// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * QEMU cannot reopen a disk by another path, and libvirt's block jobs damage a definition whose paths differ
 * from the guest's. So while an adopted guest runs, libvirt keeps its former paths in both documents, and a
 * mark says what they stand for. The libvirt binding translates, so that no other code sees them.
 */
import { parseIfJson } from "../std/json.ts";
import { readMark, withMark } from "./marks.ts";

/** Two paths of one file each. */
export type FormerPaths = readonly (readonly [former: string, present: string])[];

/** Replacing text keeps libvirt's formatting, on which comparisons of definitions rely. */
const SOURCE = /(?<=<source\s(?:[^<>]*\s)?file=['"])[^'"]*/g;

/** Whether a path needs no escaping in XML, as those of the mark must not. */
export function isTranslatable(path: unknown): boolean {
  return typeof path === "string" && /^\/[^&<>'"\p{Cc}]+$/u.test(path);
}

export function formerPathsIn(xml: string): FormerPaths {
  const text = readMark(xml, "formerPaths");
  const pairs = text && parseIfJson(text);
  if (!Array.isArray(pairs)) return [];
  return pairs.filter((pair) => Array.isArray(pair) && pair.length === 2 && pair.every(isTranslatable));
}

export function withFormerPaths(xml: string, paths: FormerPaths): string {
  return withMark(xml, "formerPaths", paths.length > 0 ? JSON.stringify(paths) : undefined);
}

/** The pairs of a document's mark whose former paths libvirt's own XML has. */
export function formerPathsInUse(xml: string, libvirtXml: string): FormerPaths {
  const sources = new Set(libvirtXml.match(SOURCE));
  return formerPathsIn(xml).filter(([former]) => sources.has(former));
}

export function fromLibvirt(xml: string): string {
  return replaceSources(xml, new Map(formerPathsIn(xml)));
}

/** @param guestXml untranslated; empty if there is no guest, which ends the translation */
export function toLibvirt(xml: string, guestXml: string): string {
  const paths = formerPathsInUse(xml, guestXml);
  return replaceSources(
    withFormerPaths(xml, paths),
    new Map(paths.map(([former, present]) => [present, former])),
  );
}

function replaceSources(xml: string, paths: ReadonlyMap<string, string>): string {
  return paths.size === 0 ? xml : xml.replace(SOURCE, (path) => paths.get(path) ?? path);
}
