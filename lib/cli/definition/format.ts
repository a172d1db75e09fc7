// SPDX-License-Identifier: GPL-2.0-or-later
import { plainSource } from "./syntax.ts";

/** The languages that definitions are written in. */
export const FORMATS = ["json", "yaml", "toml"] as const;
export type Format = (typeof FORMATS)[number];

/** The format of a file, by its extension or, without one, by the beginning of the text. */
export function formatOf(path: string, text: string): Format {
  const extension = /\.(json|ya?ml|toml)$/i.exec(path)?.[1]?.toLowerCase();
  if (extension === "json" || extension === "toml") return extension;
  if (extension !== undefined) return "yaml";
  const first = /^(?:\s|#.*$)*(.*)/m.exec(plainSource(text))?.[1] ?? "";
  if (first.startsWith("{")) return "json";
  return /^(\[|[\w"'.-]+[ \t]*=)/.test(first) ? "toml" : "yaml";
}
