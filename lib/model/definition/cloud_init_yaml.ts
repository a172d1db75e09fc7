// SPDX-License-Identifier: GPL-2.0-or-later
import { type Document, isMap, parseDocument } from "yaml";

/** Parses as cloud-init's PyYAML does: YAML 1.1, with repeated keys. The library is large: load late. */
export function parseCloudYaml(text: string): { readonly document: Document; readonly problem?: string } {
  const lines = text.replace(/\r(?!\n)/g, "\n"); // the library knows no bare CR
  const document = parseDocument(lines, { version: "1.1", uniqueKeys: false, logLevel: "error" });
  const { errors: [error], contents } = document;
  if (error !== undefined) return { document, problem: error.message.replace(/:?\n.*/s, "") };
  return contents === null || isMap(contents)
    ? { document }
    : { document, problem: "it must be a YAML mapping (key: value)" };
}
