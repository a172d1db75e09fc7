// SPDX-License-Identifier: GPL-2.0-or-later
import { parseSelector } from "../../cli/changes/selector.ts";
import { RUNSTATES } from "../../cli/core/runstates.ts";
import { enumName, Runstate } from "../../model/enums.ts";
import type { HostRow, VmRow } from "../live/messages.ts";

/**
 * Reads a search: the filters of `--selector`, which spaces can separate as well. Text before the first one
 * is a part of the name, in any case.
 * @throws Error with a sentence for the user
 */
export function parseSearch(
  text: string,
  hosts: readonly Pick<HostRow, "name" | "uuid">[],
): (vm: VmRow) => boolean {
  const parts = text.split(/,|\s+(?=[^\s=]+=)/).map((part) => part.trim()).filter((part) => part !== "");
  if (parts.length === 0) return () => true;
  const selector = parts.map((part) => part.includes("=") ? part : `name=${part}`).join(",");
  const query = parseSelector(selector, (ref) => hostNamed(ref, hosts), "The search");
  const { host, vlanid, "custom.name": field, "custom.value": value } = query;
  const name = query.name?.toLowerCase();
  const [runstate, lastrunstate] = [stateNamed(query.runstate), stateNamed(query.lastrunstate)];
  return (vm) =>
    (name === undefined || vm.name.toLowerCase().includes(name)) &&
    (host === undefined || vm.host === host) &&
    (runstate === undefined || vm.runstate === runstate) &&
    (lastrunstate === undefined || vm.lastrunstate === lastrunstate) &&
    (vlanid === undefined || String(vm.vlanid) === vlanid) &&
    (field === undefined || vm.customs.some((custom) => custom.name === field && custom.value === value));
}

function hostNamed(ref: string, hosts: readonly Pick<HostRow, "name" | "uuid">[]): string {
  const exact = hosts.filter(({ name, uuid }) => name === ref || uuid === ref);
  const [found, other] = exact.length > 0 ? exact : hosts.filter(({ name }) => name.startsWith(ref));
  if (found && !other) return found.uuid;
  throw new Error(found ? `Several hosts have a name like "${ref}"` : `There is no host "${ref}"`);
}

function stateNamed(word: string | undefined): Runstate | undefined {
  const state = Object.values(Runstate).find((value) => enumName(Runstate, value) === word);
  if (word === undefined || state !== undefined) return state;
  throw new Error(`There is no state "${word}"; there are ${RUNSTATES.join(", ")}`);
}
