// SPDX-License-Identifier: GPL-2.0-or-later
import { readdirSync } from "node:fs";
import { ROOT } from "../../scripts/paths.ts";

/** The manual's directory, relative to the project. */
export const MANUAL = "lib/docs";

/** The text of the README and of every page of the manual, by path relative to the project. */
export function readPages(): ReadonlyMap<string, string> {
  const manual = readdirSync(`${ROOT}/${MANUAL}`, { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(".md")).map((name) => `${MANUAL}/${name}`);
  return new Map(["README.md", ...manual].map((path) => [path, Deno.readTextFileSync(`${ROOT}/${path}`)]));
}

/** The contents of the `sh` code blocks in Markdown, in order. */
export function shellBlocks(text: string): string[] {
  return Array.from(text.matchAll(/^ *```sh\n([^]*?)^ *```$/gm), ([, block = ""]) => block);
}

/** Markdown without its code blocks. */
export function prose(text: string): string {
  return text.replaceAll(/^ *```[^]*?^ *```$/gm, "");
}
