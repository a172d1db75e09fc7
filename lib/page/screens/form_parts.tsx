// SPDX-License-Identifier: GPL-2.0-or-later
import { netSettingWords } from "../../cli/definition/diff.ts";
import { type DefinitionFlags, definitionFromFlags } from "../../cli/definition/flags.ts";
import { matchesPattern } from "../../model/access/vm_scope.ts";
import type { DefinitionVerdict } from "../../model/api.gen.ts";
import { NetType } from "../../model/enums.ts";
import { type FieldIssue, VirtxError } from "../../model/error.ts";
import { bridgeOf, networkOf } from "../../model/network.ts";
import { SHARED_ROOT } from "../../model/paths.ts";
import type { Net, Vmdef } from "../../model/vm.ts";
import { hyphenated } from "../../model/words.ts";
import { useJson } from "../live/answers.ts";
import { cluster } from "../live/store.ts";
import { Note } from "../parts/basics.tsx";
import { capitalised } from "../parts/states.tsx";

/**
 * The forms fill in the flags of the client, and the client's own code makes the definition of them. So the
 * command that they show does exactly the same.
 */

/** The pause after the last typed letter before the hosts are asked. */
export const TYPING_MS = 350;

/** A definition, or what is wrong with the flags. */
export interface Draft {
  readonly vmdef?: Vmdef;
  readonly issues: readonly FieldIssue[];
}

/** @param base the definition that the flags change */
export function draftOf(flags: DefinitionFlags, base?: Vmdef): Draft {
  return drafted(() => definitionFromFlags(flags, base, base));
}

/** The same for any way to build a definition. */
export function drafted(define: () => Vmdef): Draft {
  try {
    return { vmdef: define(), issues: [] };
  } catch (error) {
    if (!(error instanceof VirtxError)) throw error;
    return { issues: error.issues.length > 0 ? error.issues : [{ field: "", message: error.message }] };
  }
}

/** What is wrong with a flag, as a sentence for below its field. */
export function problemOf({ issues }: Draft, flag: string): string | undefined {
  const issue = issues.find(({ field }) => field === flag || field.startsWith(`${flag} `));
  return issue && capitalised(issue.message);
}

/** The flags as they are typed. */
export function flagWords(flags: DefinitionFlags): readonly string[] {
  return Object.entries(flags).flatMap(([key, values]) =>
    values === true
      ? `--${hyphenated(key)}`
      : [values].flat().filter((value) => typeof value === "string").flatMap((
        value,
      ) => [`--${hyphenated(key)}`, value])
  );
}

/** A value in a flag that has several: its commas are doubled. */
export function escaped(value: string): string {
  return value.replaceAll(",", ",,");
}

/** "2 GiB" is written 2GiB in flags. */
export function sizeWord(text: string): string {
  return escaped(text.replaceAll(" ", ""));
}

/** The value of --disk for a new disk. */
export function newDiskWord(size: string, pool: string): string {
  return `size=${sizeWord(size)}${pool === SHARED_ROOT ? "" : `,pool=${escaped(pool)}`}`;
}

export type Network = Pick<Net, "name" | "nettype">;

/** What the guests of a host can be connected to. Undefined until it is known. */
export function useNetworks(host: string | undefined): readonly Network[] | undefined {
  const { value, error } = useJson("GET /hosts/{uuid}/networks", host ? { uuid: host } : undefined);
  const managed = useJson("GET /networks", {}), { user } = cluster.link;
  if (!(value ?? error) || !(managed.value ?? managed.error)) return undefined;
  // The page does not know the user's group, so it leaves that to the host.
  const isGiven = (to: string): boolean => to.startsWith("group:") || matchesPattern(user?.name ?? "", to);
  return [
    ...value?.items.filter((net) => !managed.value || !networkOf(net)) ?? [],
    ...managed.value?.items.filter(({ users }) => !user?.scope || users.some(isGiven))
      .map(({ name }) => ({ name: bridgeOf(name), nettype: NetType.bridge })) ?? [],
  ];
}

/** The value of --net. */
export function networkWord({ name, nettype }: Network): string {
  const managed = networkOf({ name, nettype });
  if (managed) return `managed=${managed}`;
  return `${nettype === NetType.bridge ? "bridge" : "network"}=${escaped(name)}`;
}

/** "Bridge br0". */
export function networkTitle({ name, nettype }: Network): string {
  const managed = networkOf({ name, nettype });
  if (managed) return `Managed network ${managed}`;
  return `${nettype === NetType.bridge ? "Bridge" : "Network"} ${name}`;
}

/** "Bridge br0, VLAN 20, MTU 9000". */
export function nicTitle(net: Net): string {
  const link = net.link === "down" ? ["link down"] : [];
  return [networkTitle(net), ...Object.values(netSettingWords(net)), ...link].join(", ");
}

/** What a host has against a definition. */
export function Objections({ verdict }: { readonly verdict: DefinitionVerdict | undefined }) {
  return (
    <>
      {verdict?.obstacles.map(({ message }) => <Note key={message} tone="bad">{capitalised(message)}</Note>)}
      {verdict?.warnings.map(({ message }) => <Note key={message} tone="warn">{capitalised(message)}</Note>)}
    </>
  );
}
