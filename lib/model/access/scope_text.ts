// SPDX-License-Identifier: GPL-2.0-or-later
import { formatSize } from "../sizes.ts";
import { ANY } from "./scope_defaults.ts";
import type { VmAmounts, VmScope } from "./vm_scope.ts";

/** The amounts that can be limited, with their names in messages. Memory and disks are in MiB. */
export const LIMITED = { vms: "VMs", vcpus: "vCPUs", memory: "MiB of memory", disk: "MiB of disks" } as const;

/**
 * For people: `name web*, team=blue, host virt1, at most 4 VMs`.
 * @param nameOf the name of a host
 */
export function scopeText(
  { name, custom, hosts, limits = {}, private: isPrivate, networks, firewalls, file_restore }: VmScope,
  nameOf: (host: string) => string | undefined = () => undefined,
): string {
  const most = Object.entries(LIMITED).flatMap(([what, unit]) => {
    const limit = limits[what as keyof VmAmounts];
    return limit === undefined ? [] : [`${limit} ${unit}`];
  });
  return [
    ...name === undefined ? [] : [`name ${name}`],
    ...custom === undefined ? [] : [`${custom.name}=${custom.value}`],
    ...hosts === undefined ? [] : [`host ${hosts.map((host) => nameOf(host) ?? host).join(" or ")}`],
    ...most.length === 0 ? [] : [`at most ${most.join(" and ")}`],
    ...isPrivate ? ["private"] : [],
    ...networks ? [networks.length > 0 ? `on ${grantsText(networks, "any bridge")}` : "no bridges"] : [],
    ...firewalls?.length ? [`firewall ${grantsText(firewalls, "any")}`] : [],
    ...file_restore ? ["file restores"] : [],
  ].join(", ");
}

function grantsText(grants: readonly string[], all: string): string {
  return grants.includes(ANY) ? all : grants.join(" or ");
}

/** What a token, account or SSO group reaches: `team blue`, its own scope, or `all`. */
export function reachText(
  { scope, team }: { readonly scope?: VmScope | undefined; readonly team?: string | undefined },
  describe: (scope: VmScope) => string,
): string {
  if (team !== undefined) return `team ${team}`;
  return scope ? describe(scope) : "all";
}

/** {@link scopeText} with quotas in readable units. Piped output keeps the MiB that programs read. */
export function readableScopeText(...args: Parameters<typeof scopeText>): string {
  return scopeText(...args).replace(/(\d+) MiB(?= of)/g, (_, mib) => formatSize(Number(mib)));
}
