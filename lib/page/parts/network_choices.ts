// SPDX-License-Identifier: GPL-2.0-or-later
import { matchesPattern } from "../../model/access/vm_scope.ts";
import { NetType } from "../../model/enums.ts";
import { bridgeOf, networkOf } from "../../model/network.ts";
import type { Net } from "../../model/vm.ts";
import { useJson } from "../live/answers.ts";
import { cluster } from "../live/store.ts";
import { escaped } from "./flags.ts";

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
