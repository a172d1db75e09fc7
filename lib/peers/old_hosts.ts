// SPDX-License-Identifier: GPL-2.0-or-later
/** Gathers the facts for cluster/members/version_gate.ts. */
import { type HostMember, Members } from "../cluster/members/members.ts";
import type { Peer, SerfPort } from "../cluster/members/ports.ts";
import {
  type DaemonState,
  suspectsAmong,
  type VersionRefusal,
  versionRefusal,
} from "../cluster/members/version_gate.ts";
import { silentLogger } from "../diagnostics/log.ts";
import { delay } from "../std/delay.ts";

const CONNECT_MS = 3_000;
/** A host that has just been upgraded listens a moment before its new tags have spread. */
const NEW_TAGS_MS = 5_000;
const PAUSE_MS = 500;

/** Probes those of the hosts that announce a version that is too old. */
export async function probeOldHosts(others: readonly HostMember[]): Promise<VersionRefusal | undefined> {
  const states = await Promise.all(
    suspectsAmong(others).map(async (peer) => [peer.name, await daemonState(peer)] as const),
  );
  return versionRefusal(others, new Map(states));
}

/** Likewise for the other members that an agent knows. Changes nothing. @throws VirtxError unavailable */
export async function findOldHosts(
  serf: Pick<SerfPort, "self" | "members">,
  timeoutMs: number = NEW_TAGS_MS,
): Promise<VersionRefusal | undefined> {
  const own = await serf.self();
  const members = new Members(silentLogger);
  const end = performance.now() + timeoutMs;
  while (true) {
    members.replace((await serf.members()).filter(({ name }) => name !== own.name));
    const refusal = await probeOldHosts([...members.hosts()]);
    if (refusal === undefined || performance.now() >= end) return refusal;
    await delay(PAUSE_MS);
  }
}

async function daemonState({ address, port, hostPort, closed }: Peer): Promise<DaemonState> {
  if (closed) return "unknown";
  try {
    const signal = AbortSignal.timeout(CONNECT_MS);
    (await Deno.connect({ hostname: address, port: hostPort ?? port, signal })).close();
    return "running";
  } catch (error) {
    return error instanceof Deno.errors.ConnectionRefused ? "stopped" : "unknown";
  }
}
