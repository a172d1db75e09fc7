// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { msg, safe } from "../model/message.ts";
import type { RouteContext } from "./route_context.ts";

/**
 * Makes a feature wait until all hosts have it. Hosts of the prototype never will, and do not count.
 * @throws VirtxError conflict
 */
export function requireOnAllHosts(
  api: Pick<RouteContext, "inventory" | "peerOf">,
  capability: string,
  what: string,
): void {
  for (const { uuid, def } of api.inventory.hosts()) {
    const peer = api.peerOf(uuid);
    if (peer === undefined || peer.prototype || peer.capabilities.has(capability)) continue;
    throw new VirtxError("conflict", msg`Cannot ${safe(what)} until host "${def.name}" is upgraded`);
  }
}
