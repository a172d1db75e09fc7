// SPDX-License-Identifier: GPL-2.0-or-later
import { enumName, Runstate } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import type { JobSelector } from "../../model/storage/job.ts";
import { countOf } from "../output/units.ts";
import { parseSelector } from "./selector.ts";

/** A selector as the API stores it. */
export async function selectorOf(
  directory: { host(ref: string): Promise<{ readonly uuid: string }> },
  text: string,
): Promise<JobSelector> {
  const query = parseSelector(text, (ref) => ref);
  return storedSelector({ ...query, ...query.host && { host: (await directory.host(query.host)).uuid } });
}

/** The same for a parsed selector, whose host is a UUID. */
export function storedSelector(query: Readonly<Record<string, string>>): JobSelector {
  const { "custom.name": field, "custom.value": value = "" } = query;
  return {
    name: query.name,
    host: query.host,
    runstate: stateOf(query.runstate),
    lastrunstate: stateOf(query.lastrunstate),
    vlanid: countOf(query.vlanid, "vlanid in --selector"),
    custom: field === undefined ? undefined : { name: field, value },
  };
}

function stateOf(word: string | undefined): Runstate | undefined {
  if (word === undefined) return undefined;
  if (Object.hasOwn(Runstate, word)) return Runstate[word as keyof typeof Runstate];
  throw new VirtxError("invalid", `--selector: there is no state ${JSON.stringify(word)}`);
}

export function selectorText({ custom, ...others }: JobSelector): string {
  const filters = Object.entries({ ...others, [`custom.${custom?.name}`]: custom?.value })
    .filter(([, value]) => value !== undefined)
    .map(([key, value]) =>
      /^(last)?runstate$/.test(key)
        ? `${key.replace("run", "")}=${enumName(Runstate, value as Runstate)}`
        : `${key}=${value}`
    );
  return filters.join(",") || "all";
}
