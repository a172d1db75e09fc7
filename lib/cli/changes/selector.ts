// SPDX-License-Identifier: GPL-2.0-or-later
import { Runstate } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import { suggest } from "../../model/suggest.ts";
import { RUNSTATE_SYNONYMS, runstateQuery } from "../core/runstates.ts";

/** The keys of a selector that are not tags. They are filters of `vm list`. */
const KEYS = ["name", "host", "state", "laststate", "vlanid"] as const;

/** The API's names of the keys for states. They are accepted as keys, too. */
const STATE_KEYS: ReadonlyMap<string, string> = new Map([
  ["state", "runstate"],
  ["laststate", "lastrunstate"],
  ["runstate", "runstate"],
  ["lastrunstate", "lastrunstate"],
]);

export function isSelectorKey(key: string): boolean {
  return key.startsWith("custom.") || STATE_KEYS.has(key) || KEYS.some((known) => known === key);
}

/**
 * The query for "state=running,name=web,owner=me". A filter that the query cannot have beside another
 * one is refused: without it, the command would change more VMs than are meant. The search of
 * the page has the same filters.
 * @param subject what messages call the selector
 * @throws VirtxError invalid
 */
export function parseSelector(
  selector: string,
  hostNamed: (ref: string) => string,
  subject = "--selector",
): Readonly<Record<string, string>> {
  const query: Record<string, string> = {};
  const add = (key: string, what: string, value: string) => {
    if (key in query) throw new VirtxError("invalid", `${subject} can only have one filter by ${what}`);
    query[key] = value;
  };
  for (const part of selector.split(",")) {
    const equals = part.indexOf("=");
    const key = part.slice(0, equals).trim();
    const value = part.slice(equals + 1).trim();
    const stateKey = STATE_KEYS.get(key);
    if (equals < 1 || key === "" || value === "") {
      throw new VirtxError("invalid", `${subject} must be key=value,…, not ${JSON.stringify(part)}`);
    }
    if (key.startsWith("custom.") || !isSelectorKey(key)) {
      refuseMistypedKey(key, value, subject);
      add("custom.name", "custom field", key.replace(/^custom\./, ""));
      add("custom.value", "custom field", value);
    } else if (key === "host") add(key, key, hostNamed(value));
    else if (stateKey !== undefined) {
      add(stateKey, stateKey.replace("run", ""), runstateQuery(RUNSTATE_SYNONYMS.get(value) ?? value) ?? "");
    } else add(key, key, value);
  }
  return query;
}

/** As tags, "stat=running" and "env!=prod" would silently match nothing. "stage=prod" is a tag. */
function refuseMistypedKey(key: string, value: string, subject: string): void {
  if (key.startsWith("custom.")) return;
  if (/[!<>~]$/.test(key) || value.startsWith("=")) {
    throw new VirtxError(
      "invalid",
      `${subject} only supports key=value, not ${JSON.stringify(`${key}=${value}`)}`,
    );
  }
  const meant = suggest(key.toLowerCase(), KEYS);
  const isState = Object.hasOwn(Runstate, value) || RUNSTATE_SYNONYMS.has(value);
  if (meant === undefined || (STATE_KEYS.has(meant) && !isState)) return;
  throw new VirtxError(
    "invalid",
    `${subject} has no key ${JSON.stringify(key)} (did you mean "${meant}"?); for a tag, write custom.${key}`,
  );
}
