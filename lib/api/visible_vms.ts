// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostEntry } from "../cluster/inventory/inventory.ts";
import type { VmEntry } from "../cluster/inventory/claims.ts";
import { maySee, type Principal } from "../model/access/principal.ts";
import { TeamView } from "./privacy/team_view.ts";
import type { RouteContext } from "./route_context.ts";
import { askHosts, EARLIER, type MissingHost } from "./pipeline/ask_hosts.ts";
import { VirtxError } from "../model/error.ts";

/** Each host answers from its memory, so many can be asked at once. */
const CONCURRENCY = 64;

/** The VMs that a user may see, by UUID. */
export function visibleVms(
  { inventory }: Pick<RouteContext, "inventory">,
  user: Principal | undefined,
): ReadonlyMap<string, VmEntry> {
  const view = TeamView.of(user, inventory);
  const vms = [...inventory.vms()].filter(({ uuid, host }) =>
    maySee(user, host) && (view?.hasVm(uuid) ?? true)
  );
  return new Map(vms.map((vm) => [vm.uuid, vm]));
}

/**
 * Collects a list from the hosts that have these VMs. They answer as to another host, so the caller filters.
 * @param o.own this host's share
 * @param o.parse checks another host's share. Undefined if it is invalid
 */
export async function sharesOfHosts<Share>(
  api: Pick<RouteContext, "inventory" | "forwarder" | "hostUuid" | "peerOf">,
  vms: Iterable<VmEntry>,
  o: {
    readonly path: (host: string) => string;
    readonly own: () => Promise<Share>;
    readonly parse: (answer: unknown) => Share | undefined;
    readonly signal: AbortSignal;
  },
): Promise<{ readonly shares: ReadonlyMap<string, Share>; readonly missing: readonly MissingHost[] }> {
  const { inventory, forwarder, hostUuid } = api;
  const hosts = new Set(Array.from(vms, ({ host }) => host));
  const others = [...hosts].flatMap((uuid) => uuid === hostUuid ? [] : inventory.host(uuid) ?? []);
  const isPrototype = ({ uuid }: HostEntry): boolean => api.peerOf(uuid)?.prototype ?? false;
  const shares = new Map<string, Share>();
  const take = (answer: unknown, host: string): void => {
    const share = o.parse(answer);
    if (share === undefined) throw new VirtxError("unavailable", "its answer is invalid");
    shares.set(host, share);
  };
  const [failed] = await Promise.all([
    askHosts(others.filter((host) => !isPrototype(host)), {
      ...o,
      forwarder,
      take,
      concurrency: CONCURRENCY,
    }),
    hosts.has(hostUuid) && o.own().then((share) => shares.set(hostUuid, share)),
  ]);
  const prototypes = others.filter(isPrototype).map(({ uuid, def }) => ({
    host: uuid,
    name: def.name,
    reason: EARLIER,
  }));
  return { shares, missing: [...prototypes, ...failed] };
}
