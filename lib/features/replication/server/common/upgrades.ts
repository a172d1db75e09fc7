// SPDX-License-Identifier: GPL-2.0-or-later
/** Older hosts would store a replica's user-data unencrypted, ignore it, and delete kept disks. */
import { parseDomainXml } from "../../../../domain_xml/parse.ts";
import { VirtxError } from "../../../../model/error.ts";
import { awaitedUpgrade, neededCapabilities } from "../../../../vm/changes/firmware_change.ts";
import { LINKED_SERVERS_CAPABILITY } from "../../model/settings.ts";
import type { Site } from "./site.ts";

interface RemoteCapabilities {
  supports(remote: string, capability: string): Promise<boolean>;
}

/** For a definition that is about to be sent. @throws VirtxError conflict; as Remotes.supports */
export async function requireUpgradedRemote(
  remotes: RemoteCapabilities,
  remote: string,
  xml: string,
): Promise<void> {
  for (const { what, capability } of neededCapabilities(parseDomainXml(xml).def)) {
    if (await remotes.supports(remote, capability)) continue;
    throw new VirtxError("conflict", `${what} needs all hosts of the remote upgraded`);
  }
}

/** For one that has arrived: an older host may have joined meanwhile. @throws VirtxError conflict */
export function requireUpgradedHosts(platform: Pick<Site["platform"], "hostsWithout">, xml: string): void {
  for (const { what, capability } of neededCapabilities(parseDomainXml(xml).def)) {
    const refusal = awaitedUpgrade((name) => platform.hostsWithout(name), what, capability);
    if (refusal) throw new VirtxError("conflict", refusal);
  }
}

/** @param what a flag that older hosts would ignore @throws VirtxError conflict; as Link.call does */
export async function requireLinkedServers(
  remotes: RemoteCapabilities & {
    readonly greeting: { readonly capabilities?: readonly string[] | undefined };
  },
  remote: string,
  what: string,
): Promise<void> {
  if (!remotes.greeting.capabilities?.includes(LINKED_SERVERS_CAPABILITY)) {
    throw new VirtxError("conflict", `${what} needs all hosts of this cluster to be upgraded`);
  }
  if (!await remotes.supports(remote, LINKED_SERVERS_CAPABILITY)) {
    throw new VirtxError("conflict", `${what} needs all hosts of the remote to be upgraded`);
  }
}
