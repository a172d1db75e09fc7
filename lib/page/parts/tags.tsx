// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { type CustomField, isTag } from "../../model/vm.ts";
import { searchPath } from "../live/location.ts";

export function tagText({ name, value }: CustomField): string {
  return `${name}=${value}`;
}

/** The lines of a text area that have something. */
export function linesOf(text: string): readonly string[] {
  return text.split("\n").map((line) => line.trim()).filter(Boolean);
}

/** A VM's tags. Each leads to all VMs that have it. */
export function tagLinks(custom: readonly CustomField[], tabIndex?: number): JSX.Element[] {
  return custom.filter(isTag).map(tagText).map((tag) => (
    <a key={tag} class="tag" href={searchPath(`custom.${tag}`)} title={tag} tabIndex={tabIndex}>{tag}</a>
  ));
}
