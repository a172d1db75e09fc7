// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * No host starts or joins beside a virtxd older than the previous release. Tags alone cannot tell, because an
 * agent keeps them while its virtxd is stopped, as when all hosts are upgraded together. So ports are probed.
 */
import { isTooOld, PREVIOUS_VERSION } from "../../model/cluster/previous_release.ts";
import { HostState } from "../../model/enums.ts";
import { listed } from "../../std/listed.ts";
import type { HostMember } from "./members.ts";
import type { Peer } from "./ports.ts";

const NAMED_MAX = 10;

/** Whether a host's virtxd runs. Only a refused connection proves that it is stopped. */
export type DaemonState = "running" | "stopped" | "unknown";

export interface VersionRefusal {
  readonly what: string;
  readonly todo: string;
}

/**
 * Why this version must not work beside these hosts, or undefined if it may.
 * @param states by node name, for the hosts of {@link suspectsAmong}
 */
export function versionRefusal(
  others: readonly HostMember[],
  states: ReadonlyMap<string, DaemonState>,
): VersionRefusal | undefined {
  const blocking = suspectsAmong(others).filter(({ name }) => states.get(name) !== "stopped");
  if (blocking.length === 0) return undefined;
  const hosts = blocking.map((peer) => `${peer.name} (${oldVersionText(peer)})`).sort();
  const isSure = blocking.every(({ name }) => states.get(name) === "running");
  return {
    what: `virtxd is too old on ${listed(hosts, NAMED_MAX)}`,
    todo:
      `upgrade to ${PREVIOUS_VERSION} there first, or stop virtxd on all hosts and upgrade them together` +
      (isSure ? "" : ". Where virtxd is stopped already, restart Serf, which still announces it"),
  };
}

/** The hosts on which a virtxd that is too old may be running. */
export function suspectsAmong(hosts: readonly HostMember[]): readonly Peer[] {
  return hosts.filter(({ peer, cstate }) => peer.isTooOld && cstate === HostState.active)
    .map(({ peer }) => peer);
}

/** Why running hosts give no work to one that is too old. */
export function tooOldReason(peer: Peer): string {
  return `its virtxd (${oldVersionText(peer)}) is too old for this cluster, and has to be upgraded`;
}

function oldVersionText({ version }: Peer): string {
  return version !== undefined && isTooOld(version) ? version : `before ${PREVIOUS_VERSION}`;
}
